#!/usr/bin/env bash
# Runs the tests of the Python and TypeScript clients on the oldest and the newest versions that the guides promise.
#
#   versions.sh [RUN...]    selects some of the runs at the end of this file
#
# Each run has an interpreter from conda-forge and its own copy of the working tree, in a temporary folder. DIR names
# a folder that is kept instead, so that the next call installs nothing.
set -euo pipefail
cd "$(dirname "$0")/../.."
runs=" oldest-python newest-python celery-5.6 oldest-node newest-node node-22 " selected=" ${*:-$runs} "
export REQUIRE_CLIENT_TESTS=1 WAYSTATION_LONG_TESTS=${WAYSTATION_LONG_TESTS:-1}

fail() { echo "$1" >&2; exit 1; }

for name; do [[ $runs == *" $name "* ]] || fail "there is no run $name: choose from$runs"; done
command -v micromamba > /dev/null || fail "micromamba is not on the PATH: install it, because it provides the interpreters"
dir=$(realpath -m "${DIR:-$(mktemp -d)}")
[ -n "${DIR:-}" ] || trap 'rm -rf "$dir"' EXIT
mkdir -p "$dir"
rm -f "$dir/failed"

# enter installs the current run's interpreter, and changes to its copy of the tree.
enter() { # PACKAGE-VERSION
	[ -d "$dir/$1" ] || micromamba create --yes --quiet --prefix "$dir/$1" --override-channels --channel conda-forge "${1/-/=}"
	PATH=$dir/$1/bin:$PATH
	mkdir -p "$dir/$name"
	git ls-files -z --cached --others --exclude-standard | tar -c --ignore-failed-read --null -T - | tar -x -C "$dir/$name"
	cd "$dir/$name"
}

# test_python adds or replaces the pins of the named packages. A replaced pin stays as a comment, which a test reads.
test_python() { # VERSION TESTS [REQUIREMENT...]
	enter "python-$1"
	local pins=client/python/requirements-dev.txt requirement
	[ "$WAYSTATION_LONG_TESTS" != 1 ] || cat client/python/requirements-long.txt >> $pins
	for requirement in "${@:3}"; do sed -i "s/^${requirement%%=*}==/# &/" $pins && echo "$requirement" >> $pins; done
	"$dir/python.test" -test.v -test.timeout 40m -test.run "$2"
}

test_node() { # VERSION TESTS
	enter "nodejs-$1"
	"$dir/typescript.test" -test.v -test.timeout 40m -test.run "$2"
}

run() { # NAME COMMAND...
	local name=$1 began=$SECONDS
	[[ $selected == *" $name "* ]] || return 0
	"${@:2}" > "$dir/$name.log" 2>&1 & # inside a condition, the command would ignore set -e
	if wait $!; then
		echo "-- $name passed in $((SECONDS - began)) s"
	else
		cat "$dir/$name.log"
		echo "-- $name FAILED" | tee -a "$dir/failed"
	fi
}

go test -c -vet=off -o "$dir/" ./systemtest/clients/{python,typescript}

# The runs take turns, because each starts enough processes to fill two cores.
# The oldest packages are the lower bounds of pyproject.toml, and the newest are the pins of requirements-dev.txt.
# The long tests run each worker pool of Celery. waystation/celery/_tested.py must name exactly these versions.
run oldest-python test_python 3.11 . celery==5.5.0 kombu==5.5.2 protobuf==4.25.0 zstandard==0.22.0 \
	opentelemetry-{api,sdk}==1.27.0 opentelemetry-instrumentation-celery==0.48b0 setuptools==79.0.1 # this instrumentation imports pkg_resources
run newest-python test_python 3.15 .
run oldest-node test_node 20 .
run newest-node test_node 26 .
run node-22 test_node 22 NPMTest # it has zstd, unlike 20, and the earlier AsyncLocalStorage, unlike 24
PYTEST_ADDOPTS="tests/celery_tests" run celery-5.6 test_python 3.11 Pytest celery==5.6.0 kombu==5.6.0
[ ! -e "$dir/failed" ] || fail "$(cat "$dir/failed")"
