#!/bin/sh
# Installs the libraries into DIR, and runs run.py with them: run.sh DIR [FLAGS...]
# To use existing installations, set QUEUE_NODE_MODULES to a node_modules directory, and QUEUE_PYTHON to a Python that
# has the packages of requirements.txt.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "${1:?name a directory for the installations}"
dir=$(cd "$1" && pwd)
shift
for program in node python3; do
    command -v $program >/dev/null || { echo "run.sh: this needs $program; please install it" >&2; exit 1; }
done
if [ -z "${QUEUE_NODE_MODULES:-}" ]; then
    cp "$here/package.json" "$dir/"
    npm install --prefix "$dir" --silent --ignore-scripts --no-audit --no-fund
    QUEUE_NODE_MODULES=$dir/node_modules
fi
if [ -z "${QUEUE_PYTHON:-}" ]; then
    python3 -m venv "$dir/venv"
    "$dir/venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$here/requirements.txt"
    QUEUE_PYTHON=$dir/venv/bin/python
fi
NODE_PATH=$QUEUE_NODE_MODULES PYTHONPATH=$here/../../bench${PYTHONPATH:+:$PYTHONPATH} exec "$QUEUE_PYTHON" -B "$here/run.py" "$@"
