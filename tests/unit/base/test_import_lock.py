"""Two threads that import a package from different ends do not deadlock in any process of plasmatui."""

import subprocess
import sys

import pytest

# The first thread holds Python's lock of `library` when the second one asks for `library.part`. It continues as soon
# as the second one waits for a lock, and then needs `library.part` itself.
RACE = """
import importlib.machinery, sys, threading, time
{prepare}
results = []

def load(name):
    try:
        results.append({load}.VALUE)
    except Exception as error:
        results.append(type(error).__name__)

def start_second_thread_and_wait_until_it_blocks(loader, spec):
    if second.ident is None:
        second.start()
        while sys._current_frames()[second.ident].f_code.co_name not in ("acquire", "_find_and_load_under_lock"):
            time.sleep(0.001)
        time.sleep(0.05)

importlib.machinery.SourceFileLoader.create_module = start_second_thread_and_wait_until_it_blocks
second = threading.Thread(target=load, args=("library.part",))
load("library")
second.join()
print("results:", *results)
"""

START_PLASMATUI = """
from plasmatui.__main__ import main
sys.argv[1:] = ["--help"]
main()
"""

WHILE_ANOTHER_THREAD_IMPORTS = """
import importlib, os, threading, warnings
warnings.simplefilter("ignore")  # the warning about a fork would import modules
from plasmatui.base.import_lock import serialise_imports
serialise_imports()
is_loading, may_finish = threading.Event(), threading.Event()
threading.Thread(target=importlib.import_module, args=("slow",)).start()
is_loading.wait()
importlib.import_module("os")
if os.fork() == 0:
    import other
    os._exit(0)
print(os.wait()[1])
may_finish.set()
"""


def run_python(program, directory):
    command = [sys.executable, "-c", program]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=60, check=True).stdout


@pytest.mark.parametrize("load", ["importlib.import_module(name)", "__import__(name, fromlist=['VALUE'])"])
def test_two_threads_import_one_package_from_both_ends(tmp_path, load):
    (tmp_path / "library").mkdir()
    (tmp_path / "library" / "__init__.py").write_text("from library.part import VALUE")
    (tmp_path / "library" / "part.py").write_text("VALUE = 7")
    assert run_python(RACE.format(prepare=START_PLASMATUI, load=load), tmp_path).endswith("results: 7 7\n")


def test_loaded_modules_and_forked_children_do_not_wait_for_another_thread(tmp_path):
    (tmp_path / "slow.py").write_text("import __main__; __main__.is_loading.set(); __main__.may_finish.wait()")
    (tmp_path / "other.py").write_text("")
    assert run_python(WHILE_ANOTHER_THREAD_IMPORTS, tmp_path) == "0\n"
