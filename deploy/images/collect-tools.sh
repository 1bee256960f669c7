#!/bin/sh
# Collects the programs that init scripts and health checks expect in an emulator's image: a shell, the usual small tools and curl.
#   collect-tools.sh ARCHITECTURE FOLDER [REQUIREMENTS]
# It takes them from the packages of this Debian system's release, for any architecture, and installs nothing. It needs readelf.
# FOLDER gets these trees: `tools`; `localstack` and `elasticmq`, with what only one image has; `authorities`, the public
# certificate authorities; and `libc`, for a server that is not linked statically.
# With a list of Python packages, it also gets `full`: Python and those packages. That needs python3-venv.
set -eu
umask 022

architecture=$1
requirements=${3:-}
mkdir -p "$2"
out=$(readlink -f "$2")
tools=$out/tools
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# apt with lists of its own and with nothing installed, so that it fetches every dependency.
private_apt() {
    apt-get -qq -o Dir::State="$work/state" -o Dir::State::status=/dev/null -o Dir::Cache="$work/cache" -o Debug::NoLocking=1 \
        -o APT::Architecture="$architecture" -o APT::Architectures="$architecture" -o APT::Sandbox::User="$(id -un)" "$@"
}

unpack() {
    for file in "$work"/cache/archives/*.deb; do
        package=$(dpkg-deb --field "$file" Package)
        dpkg-deb --extract "$file" "$work/packages/$package"
        dpkg-deb --field "$file" Package Source Version Architecture > "$work/packages/$package.fields"
    done
}

# credit PACKAGE TREE: records the licence of a package and the version of its source, where scanners look for them.
credit() {
    mkdir -p "$2/usr/share/doc/$1" "$2/var/lib/dpkg/status.d"
    cp "$work/packages/$1.fields" "$2/var/lib/dpkg/status.d/$1"
    docs=$work/packages/$1/usr/share/doc/$1
    # Packages of one source may share their documents.
    if [ -L "$docs" ]; then
        docs=$work/packages/$(readlink "$docs")/usr/share/doc/$(readlink "$docs")
    fi
    gzip -9n < "$docs/copyright" > "$2/usr/share/doc/$1/copyright.gz"
}

# take NAME DESTINATION TREE: copies a program or a library from its package, and every library that it needs.
take() (
    [ ! -e "$3$2" ] || exit 0
    # Later trees are laid over `tools`: they share its libraries, and replace its links to BusyBox.
    [ ! -e "$tools$2" ] || [ -L "$tools$2" ] || exit 0
    cd "$work/packages"
    file=$(find . -name share -prune -o -name "$1" \( -path "*/bin/$1" -o -path "*-linux-gnu/$1" \) -xtype f -print | head -n 1)
    [ -n "$file" ] || { echo "no package has $1" >&2; exit 1; }
    install -D -m 0755 "$file" "$3$2"
    credit "$(echo "$file" | cut -d / -f 2)" "$3"
    take_libraries "$file" "$3"
)

# take_libraries FILE TREE
take_libraries() (
    headers=$(LC_ALL=C readelf --dynamic --program-headers "$1")
    for library in $(echo "$headers" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'); do
        case $library in
            ld-linux*) ;;
            *) take "$library" "/usr/lib/$library" "$2" ;;
        esac
    done
    for loader in $(echo "$headers" | sed -n 's/.*program interpreter: \(.*\)\]/\1/p'); do
        take "${loader##*/}" "$loader" "$2"
    done
)

mkdir -p "$work/state/lists/partial" "$work/cache/archives/partial" "$work/packages"
private_apt update
private_apt install --download-only --yes --no-install-recommends base-files bash busybox ca-certificates curl libgcc-s1 \
    coreutils findutils grep jq netcat-openbsd sed tar ${requirements:+python3 zip}
unpack

mkdir -p "$out/authorities/etc/ssl/certs"
cat "$work"/packages/ca-certificates/usr/share/ca-certificates/mozilla/*.crt > "$out/authorities/etc/ssl/certs/ca-certificates.crt"
credit ca-certificates "$out/authorities"

for library in libm.so.6 libgcc_s.so.1; do
    take $library /usr/lib/$library "$out/libc"
done

for program in bash busybox curl; do
    take $program /usr/bin/$program "$tools"
done
# BusyBox's nc lacks -z, with which scripts wait for a port.
take nc.openbsd /usr/bin/nc "$tools"
ln -s usr/bin "$tools/bin"
# BusyBox goes by the name that it is called with. The list is written out because a foreign architecture's cannot be asked for.
for name in '[' ash awk base64 basename cat chgrp chmod chown cmp cp cut date dd df diff dirname du echo egrep env expr false fgrep \
    find getopt grep gunzip gzip head hostname id kill killall less ln ls md5sum mkdir mkfifo mktemp mv netstat nl nproc nslookup od \
    paste pidof ping printf ps pwd readlink realpath rev rm rmdir sed seq setsid sha1sum sha256sum sleep sort stat sync tac tail tar tee test \
    timeout top touch tr true uname uniq unzip usleep vi watch wc wget which whoami xargs yes zcat; do
    ln -s busybox "$tools/usr/bin/$name"
done
ln -s busybox "$tools/usr/bin/sh"

mkdir -p "$tools/etc" "$tools/root" "$tools/usr/share/common-licenses"
install -d -m 1777 "$tools/tmp"
echo 'root:x:0:0:root:/root:/bin/bash' > "$tools/etc/passwd"
echo 'root:x:0:' > "$tools/etc/group"
install -m 0644 "$work/packages/base-files/usr/lib/os-release" "$tools/etc/os-release"
# The copyright files refer to these.
for licence in "$work"/packages/base-files/usr/share/common-licenses/*; do
    [ -L "$licence" ] || gzip -9n < "$licence" > "$tools/usr/share/common-licenses/${licence##*/}.gz"
done

# LocalStack's image is Debian, so init scripts use GNU's options, such as `grep -P`, `sed -z` and `date -d tomorrow`.
for file in "$work"/packages/coreutils/bin/* "$work"/packages/coreutils/usr/bin/* find grep jq sed tar xargs; do
    case $file in
        # Since Debian 13, the first pattern matches nothing.
        *'*') ;;
        *) take "${file##*/}" "/usr/bin/${file##*/}" "$out/localstack" ;;
    esac
done

# Any user may write to the data folders, so that `--user` works.
mkdir -p "$out/localstack/usr/local/bin" "$out/localstack/etc/localstack/init/ready.d" "$out/elasticmq/opt"
install -d -m 1777 "$out/localstack/var/lib/localstack" "$out/elasticmq/data"
ln -s ../../bin/holdfast "$out/localstack/usr/local/bin/awslocal"
ln -s ../../bin/holdfast "$out/localstack/usr/local/bin/aws"

[ -n "$requirements" ] || exit 0

full=$out/full
python=$(readlink "$work/packages/python3-minimal/usr/bin/python3")
for program in "$python" openssl zip; do
    take "$program" "/usr/bin/$program" "$full"
done
ln -s "$python" "$full/usr/bin/python3"
ln -s "$python" "$full/usr/bin/python"
for package in "lib$python-minimal" "lib$python-stdlib"; do
    cp -a "$work/packages/$package/usr/lib/$python" "$full/usr/lib/"
    credit "$package" "$full"
done
# A link into /etc, for Debian's crash reporter.
rm -f "$full/usr/lib/$python/sitecustomize.py"
# OpenSSL looks here for its settings and for the certificate authorities.
install -D -m 0644 "$work/packages/openssl/etc/ssl/openssl.cnf" "$full/usr/lib/ssl/openssl.cnf"
ln -s /etc/ssl/certs/ca-certificates.crt "$full/usr/lib/ssl/cert.pem"

# Only wheels, so that no package runs code here. Each names its licence in its folder *.dist-info.
site=$full/usr/lib/python3/dist-packages
machine=$(echo "$architecture" | sed 's/amd64/x86_64/; s/arm64/aarch64/')
"/usr/bin/$python" -m venv "$work/pip"
"$work/pip/bin/pip" install --quiet --disable-pip-version-check --no-cache-dir --no-compile --no-deps --only-binary :all: \
    --platform "manylinux_2_28_$machine" --platform "manylinux2014_$machine" --target "$site" --requirement "$requirements"
# This `aws` comes after ours in PATH, which hands it the commands of other services.
for program in aws moto_server; do
    sed '1c#!/usr/bin/python3' "$site/bin/$program" > "$full/usr/bin/$program"
    chmod 0755 "$full/usr/bin/$program"
done
# The examples are for `aws help`, which needs groff.
rm -r "${site:?}/bin" "$site/awscli/examples"
# The CLI also reads its descriptions of the services compressed, which saves about 100 MB.
find "$site/awscli/botocore/data" \( -name service-2.json -o -name endpoint-rule-set-1.json \) -exec gzip -n {} +
find "$full/usr/lib/$python/lib-dynload" "$site" -name '*.so' | while read -r module; do
    take_libraries "$module" "$full"
done
# Without bytecode, every container would compile these modules again. The image's files have no dates to check it by.
"/usr/bin/$python" -m compileall -q --invalidation-mode unchecked-hash -s "$full" -p / "$full/usr/lib"
