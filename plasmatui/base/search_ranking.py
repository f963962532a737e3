"""Rank documents for a free-text query. `manual_pages.search_manual` applies this to the manual's sections.

The score is BM25 with weighted fields. Words count more if they stand side by side, or in one sentence.
"""

from __future__ import annotations

import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import pairwise

_WORD_RE = re.compile(r"[a-z0-9]+")
_WORD_ENDING_RE = re.compile(r"(?<=...)(?:ations?|ions?|ments?|ings?|ed|es|e|(?<![su])s)$")
_STOP_WORDS = frozenset(
    re.findall(
        r"\w+",
        """a ability able about actually already also an and another any anything are as at be because been being best
        bug but by can could did do does doing even feature for from get getting handle has have help how i if in
        instead into is issue it its just like me my need of on only or our please possible problem question rather
        really s seem seems should so some something still support supported t than that the their them then there these
        they this to try trying use used using via want was way we what when where which while who why will with would
        you your""",
    )
)

_HEADING_WEIGHT = 5.0
_TOPIC_WEIGHT = 4.0
_LABEL_WEIGHT = 2.0
_OPENING_WEIGHT = 1.0
_BM25_K1 = 1.5
"""BM25's k1: how soon repetitions of a word stop counting."""
_BM25_B = 0.6
"""BM25's b: how much less a word counts in a long text."""

_SYNONYM_WEIGHT = 0.75
_PREFIX_WEIGHT = 0.4
_MIN_PREFIX_CHARS = 4
_MAX_COMPOUND_CHARS = 30
_PHRASE_BONUS = 0.3
_SENTENCE_BONUS = 0.3
_MIN_DOCUMENT_FREQUENCY = 10
"""A word in fewer documents counts no more. In a question, such a word is often there by chance."""
_MIN_QUERY_SHARE = 0.3
"""A document must have this share of the query, in which rare words count more."""


@dataclass(frozen=True)
class SearchDocument:
    heading: str
    labels: str
    """What else the document is called, such as the title of its page and the texts of links to it."""
    sentences: Sequence[str]
    weight: float
    topics: Sequence[str] = ()
    """What people ask about it in other words."""


@dataclass(frozen=True)
class SearchMatch:
    document_index: int
    """The document's position in the index."""
    score: float
    has_all_words: bool
    best_sentence: str
    """The one that fits the query best."""


@cache
def _stem(word: str) -> str:
    """Return a form that `update`, `updates` and `updating` share. It need not be a word."""
    stem = re.sub(r"(?<=..)ie[sd]$", "y", word)  # retries
    stem = re.sub(r"(?<=..)([bgmnpt])\1(?=ed$|ing$)", r"\1", stem)  # stopped
    stem = _WORD_ENDING_RE.sub("", stem)
    return re.sub(r"(?<=...)at$", "", stem)  # rotate, like rotation


def _stemmed_words(text: str) -> list[str]:
    return [_stem(word) for word in _WORD_RE.findall(text.lower()) if word not in _STOP_WORDS]


def _words_and_pairs(text: str) -> list[str]:
    """Return the words of a text, and each pair of neighbours."""
    words = _stemmed_words(text)
    return words + [f"{first} {second}" for first, second in pairwise(words)]


class SearchIndex:
    def __init__(self, documents: Sequence[SearchDocument], synonyms: Mapping[str, str]) -> None:
        """Index the documents.

        Args:
            synonyms: what people type, and what the documents say. Commas part entries of one or two words.
        """
        self._documents = documents
        self._sentence_terms = [
            [_words_and_pairs(sentence) for sentence in document.sentences] for document in documents
        ]
        self._synonyms: dict[str, list[str]] = defaultdict(list)
        for typed, written in synonyms.items():
            for phrase in typed.split(","):
                self._synonyms[" ".join(_stemmed_words(phrase))] += [
                    " ".join(_stemmed_words(each)) for each in written.split(",")
                ]

        self._term_frequencies: dict[str, dict[int, float]] = defaultdict(lambda: defaultdict(float))
        lengths = [sum(map(len, sentences)) for sentences in self._sentence_terms]
        usual_length = max(sum(lengths), 1) / max(len(lengths), 1)
        for document_index, (document, sentences) in enumerate(zip(documents, self._sentence_terms, strict=True)):
            relative_length = 1 - _BM25_B + _BM25_B * lengths[document_index] / usual_length
            for term, count in Counter(term for sentence in sentences for term in sentence).items():
                self._term_frequencies[term][document_index] += count / relative_length
            self._add_weighted_terms(document_index, _words_and_pairs(document.heading), _HEADING_WEIGHT)
            self._add_weighted_terms(
                document_index, (term for topic in document.topics for term in _words_and_pairs(topic)), _TOPIC_WEIGHT
            )
            self._add_weighted_terms(document_index, _words_and_pairs(document.labels), _LABEL_WEIGHT)
            self._add_weighted_terms(document_index, next(iter(sentences), []), _OPENING_WEIGHT)

    def _add_weighted_terms(self, document_index: int, terms: Iterable[str], weight: float) -> None:
        for term in set(terms):
            self._term_frequencies[term][document_index] += weight

    def search(self, query: str) -> list[SearchMatch]:
        """Return the documents that have enough of the query, best first."""
        words = _stemmed_words(_WORD_RE.sub(lambda found: self._split_compound(found[0]), query.lower()))
        wanted = {word: self._weighted_variants(word) for word in self._with_phrases_joined(words)}
        pairs = [f"{first} {second}" for first, second in pairwise(words)]

        scores = {word: self._scores_by_document(variants) for word, variants in wanted.items()}
        rarity = {word: self._rarity(self._best_known_term(wanted[word])) for word in wanted if scores[word]}
        phrases = [self._scores_by_document({pair: _PHRASE_BONUS}) for pair in pairs]
        matches = []
        for document_index in sorted({document_index for each in scores.values() for document_index in each}):
            present = [word for word in rarity if document_index in scores[word]]
            share = sum(rarity[word] for word in present) / sum(rarity.values())
            if share < _MIN_QUERY_SHARE:
                continue
            sentence_score, sentence = self._best_sentence(
                document_index, [(rarity[word], wanted[word]) for word in present]
            )
            score = (
                sum(each.get(document_index, 0) for each in (*scores.values(), *phrases))
                + _SENTENCE_BONUS * sentence_score
            )
            score *= self._documents[document_index].weight * math.sqrt(share)
            matches.append(SearchMatch(document_index, score, len(present) == len(wanted), sentence))
        return sorted(matches, key=lambda match: match.score, reverse=True)

    def _split_compound(self, word: str) -> str:
        """Return two words for an unknown one that the documents write apart, such as `virtualmedia`."""
        if _stem(word) in self._term_frequencies or _stem(word) in self._synonyms or len(word) > _MAX_COMPOUND_CHARS:
            return word
        pairs = (f"{word[:place]} {word[place:]}" for place in range(2, len(word) - 1))
        return next((pair for pair in pairs if " ".join(map(_stem, pair.split())) in self._term_frequencies), word)

    def _with_phrases_joined(self, words: Sequence[str]) -> list[str]:
        """Make one term of two words that have a synonym together, such as `remote host`."""
        terms: list[str] = []
        for word in words:
            if terms and f"{terms[-1]} {word}" in self._synonyms:
                terms[-1] += f" {word}"
            else:
                terms.append(word)
        return terms

    def _weighted_variants(self, word: str) -> dict[str, float]:
        """Return the terms that stand for a word of the query, with their weights."""
        if word in self._synonyms:
            return dict.fromkeys(self._synonyms[word], _SYNONYM_WEIGHT) | {word: 1.0}
        if len(word) < _MIN_PREFIX_CHARS:
            return {word: 1.0}
        longer = [term for term in self._term_frequencies if term.startswith(word) and " " not in term]
        return dict.fromkeys(longer, _PREFIX_WEIGHT) | {word: 1.0}

    def _best_known_term(self, variants: Mapping[str, float]) -> str:
        known = [term for term in variants if term in self._term_frequencies]
        return max(known, key=lambda term: (variants[term], len(self._term_frequencies[term])))

    def _rarity(self, term: str) -> float:
        count = max(len(self._term_frequencies[term]), min(_MIN_DOCUMENT_FREQUENCY, len(self._documents) // 2))
        return math.log(1 + (len(self._documents) - count + 0.5) / (count + 0.5))

    def _scores_by_document(self, variants: Mapping[str, float]) -> dict[int, float]:
        """Return each document's score for the best of these terms. A rare synonym counts no more than its word."""
        known = [term for term in variants if term in self._term_frequencies]
        if not known:
            return {}
        ceiling = self._rarity(self._best_known_term(variants))
        scores: dict[int, float] = {}
        for term in known:
            weight = variants[term] * min(self._rarity(term), ceiling)
            for document_index, frequency in self._term_frequencies[term].items():
                scores[document_index] = max(scores.get(document_index, 0), weight * frequency / (frequency + _BM25_K1))
        return scores

    def _best_sentence(
        self, document_index: int, words: Sequence[tuple[float, Mapping[str, float]]]
    ) -> tuple[float, str]:
        """Return the score and the text of the sentence that, with the heading, has most of the words.

        A topic scores like a sentence, but is not shown.

        Args:
            words: the rarity and the spellings of each.
        """

        def score(terms: Sequence[str]) -> float:
            return sum(rarity * max((each.get(term, 0) for term in terms), default=0) for rarity, each in words)

        document = self._documents[document_index]
        heading = _words_and_pairs(document.heading)
        best = (score(heading), -1.0, "")
        for text, terms in zip(document.sentences, self._sentence_terms[document_index], strict=True):
            scores = (score(heading + terms), score(terms))
            if scores > best[:2]:
                best = (*scores, text)
        of_topics = (score(heading + _words_and_pairs(topic)) for topic in document.topics)
        return max((best[0], *of_topics)), best[2]
