#!/bin/bash
# newest-nix.sh DIR: unpack the nix of Debian testing with its libraries, and write its commands into DIR/bin.
# It needs no root. The host's packages, and what its apt knows, stay as they are.
set -euo pipefail
mkdir -p "$1"/{apt/lists/partial,apt/archives/partial,bin,root}
out=$(realpath "$1")

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
echo "deb [signed-by=$keyring] $mirror testing main" >"$out/apt/sources.list"
: >"$out/apt/status"
# In a container, the hooks delete the host's downloaded packages, which another apt may be installing.
cat >"$out/apt/apt.conf" <<END
#clear APT::Update;
Dir::Etc::SourceList "$out/apt/sources.list";
Dir::Etc::SourceParts "-";
Dir::State "$out/apt";
Dir::State::status "$out/apt/status";
Dir::Cache "$out/apt";
Acquire::Languages "none";
Acquire::Retries "3";
END
apt-get -c "$out/apt/apt.conf" -qq --error-on=any update
apt-get -c "$out/apt/apt.conf" -qq install --download-only --no-install-recommends nix-bin
for package in "$out"/apt/archives/{lib,nix-bin,zlib}*.deb; do
    dpkg-deb -x "$package" "$out/root"
done
rm -r "$out/apt"

# LD_LIBRARY_PATH would also reach git and ssh, which nix starts. nix finds its own helpers by NIX_BIN_DIR.
libraries=$(echo "$out"/root/usr/lib/*-linux-gnu)
loader=$(echo "$libraries"/ld-linux-*)
for command in "$out"/root/usr/bin/nix*; do
    name=${command##*/}
    printf '#!/bin/bash\nNIX_BIN_DIR=%q exec %q --library-path %q --argv0 %q %q "$@"\n' \
        "$out/bin" "$loader" "$libraries" "$name" "$out/root/usr/bin/nix" >"$out/bin/$name"
    chmod +x "$out/bin/$name"
done
"$out/bin/nix" --version
