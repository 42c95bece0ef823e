#!/usr/bin/env bash
# Packs ready programs for `make deb` and `make dist`. It compiles nothing.
#
#   pack.sh deb|archive TARGET PROGRAMS MANUALS OUT
#
# PROGRAMS is the folder of the programs for Rust's TARGET. MANUALS is a PREFIX of `make install`, which supplies the
# man pages and the completions.
set -euo pipefail
umask 022
format=$1
target=$2
programs=$3
manuals=$4
out=$5
read -ra cargo <<<"${CARGO:-cargo}"
processor=${target%%-*}
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

fail() {
    echo "pack.sh: $*" >&2
    exit 1
}

# copy_programs DIR
copy_programs() {
    local strip=strip
    if command -v "$processor-linux-gnu-strip" >/dev/null; then strip=$processor-linux-gnu-strip; fi
    install -d "$1"
    install -m 755 "$programs"/apexkv{,-client,-chaos} "$1"
    "$strip" "$1"/apexkv* || fail "$programs must have programs for $processor, and this machine the binutils for them"
}

pack_deb() {
    local release=$stage/$target/release
    copy_programs "$release"
    mkdir -p "$release/package/usr"
    cp -r "$manuals/share" "$release/package/usr"
    for package in apexkv apexkv-chaos; do
        CARGO_TARGET_DIR=$stage "${cargo[@]}" deb --no-build --no-strip --target "$target" -p "$package" --output "$out/"
    done
}

pack_archive() {
    local version name glibc
    version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
    name=apexkv-$version-$processor-linux
    copy_programs "$stage/$name/bin"
    cp -r "$manuals/share" "$stage/$name"
    mkdir -p "$stage/$name/share/doc/apexkv"
    cp -r LICENSE README.md CHANGELOG.md docs "$stage/$name/share/doc/apexkv"
    tar --create --gzip --sort=name --owner=0 --group=0 --mode=a+rX --file "$out/$name.tar.gz" --directory "$stage" "$name"
    glibc=$(readelf --version-info "$stage/$name"/bin/* | sed -n 's/.*Name: GLIBC_\([0-9][0-9.]*\).*/\1/p' | sort -V | tail -n 1)
    echo "$out/$name.tar.gz needs glibc $glibc or later"
}

mkdir -p "$out"
case $format in
    deb) pack_deb ;;
    archive) pack_archive ;;
    *) fail "the format is deb or archive, not $format" ;;
esac
