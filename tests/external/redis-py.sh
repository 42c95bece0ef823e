#!/bin/sh
# Runs the tests of the library redis-py against a node of its own: redis-py.sh APEXKV DIR [PYTEST FLAGS...]. Downloads the library to DIR,
# with pip. redis-py/exceptions.txt lists the tests that are left out or must fail.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
apexkv=$1 dir=$2 version=8.2.1 port=${PORT:-28500}
shift 2
mkdir -p "$dir"
cd "$dir"
[ -d venv ] || python3 -m venv venv
venv/bin/pip -q --disable-pip-version-check install pytest pytest-asyncio pytest-timeout packaging
if [ ! -d "redis-$version" ]; then
  venv/bin/pip -q --disable-pip-version-check download --no-deps --no-binary :all: "redis==$version"
  tar xzf "redis-$version.tar.gz"
fi
rm -rf data
: >node.log
"$apexkv" --id "127.0.0.1:$port" --data-dir data >>node.log 2>&1 &
node=$!
trap 'kill $node' EXIT
for _ in $(seq 100); do
  grep -q '^ready' node.log && break
  sleep 0.1
done
# The tests delete all keys, so they must not run against another server that has the port.
grep -q '^ready' node.log || { cat node.log >&2; echo 'redis-py.sh: the node has not started; PORT=N chooses other ports' >&2; exit 1; }
url=redis://127.0.0.1:$((port + 1000))/0
python=$PWD/venv/bin/python
cd "redis-$version"
status=0
for protocol in 3 2; do
  PYTHONPATH=$here/redis-py "$python" -B -m pytest -q -p apexkv_plugin tests/test_commands.py tests/test_hash.py \
    tests/test_lock.py tests/test_pipeline.py tests/test_scripting.py tests/test_encoding.py tests/test_cache.py::TestCache \
    --redis-url "$url" --redis-mod-url "$url" --protocol $protocol \
    --timeout 20 --tb=line --disable-warnings -m 'not redismod and not onlycluster and not ssl' "$@" || status=1
done
exit $status
