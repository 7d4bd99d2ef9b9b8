#!/bin/sh
# Measures shoal and others with the same benchmarks on the same disk: placement against Docker
# Swarm's scheduler, small durable writes against etcd. `make bench-peers` calls it.
set -eu

ROUNDS=${ROUNDS:-5}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# compile NAME BENCHMARK PACKAGE compiles the tests of a package, which may be in another module.
compile() {
	go test -C "$3" -vet=off -c -o "$tmp/$1"
	"$tmp/$1" -test.list "^$2\$" | grep -q "$2" || {
		echo "bench-peers: $3 does not have $2" >&2
		exit 1
	}
}

# measure NAME BENCHMARK TIME prints Go's line of each result.
measure() {
	mkdir -p "$tmp/work"
	(cd "$tmp/work" && TMPDIR="$tmp/work" "../$1" -test.run '^$' -test.bench "$2" -test.benchtime "$3" -test.timeout 60m) >"$tmp/out" 2>&1 || {
		cat "$tmp/out" >&2
		exit 1
	}
	grep '^Benchmark' "$tmp/out"
}

compile placement BenchmarkPlacement ./service/orchestrator
compile swarmkit BenchmarkPlacement ./internal/test/peers/swarmkit
for who in placement swarmkit; do
	measure "$who" Placement 1x | awk -v who="$who" '{
		sub(/^Benchmark/, "", $1); sub(/-[0-9]+$/, "", $1)
		printf "%-10s %-36s", who == "placement" ? "shoal" : who, $1
		for (i = 5; i < NF; i += 2) printf " %9s %s", $i, $(i + 1)
		print ""
	}'
done

# The two take turns, and each figure is the median: the disk's speed changes within minutes.
compile shoal BenchmarkWrites ./cluster
compile etcd BenchmarkWrites ./internal/test/peers/etcd
for writers in 1 16 128; do
	for round in $(seq "$ROUNDS"); do
		for who in shoal etcd; do
			measure "$who" "Writes/writers=$writers\$" "$((1000 + 100 * writers))x" |
				awk -v who="$who" '{ for (i = 3; i < NF; i++) { if ($(i+1) == "writes/s") rate = $i; if ($(i+1) == "cpu-µs/write") cpu = $i } print who, rate, cpu }'
		done
	done >"$tmp/results"
	# median WHO FIELD
	median() { awk -v who="$1" -v f="$2" '$1 == who { print $f }' "$tmp/results" | sort -n | sed -n "$(((ROUNDS + 1) / 2))p"; }
	echo "$writers $(median shoal 2) $(median etcd 2) $(median shoal 3) $(median etcd 3)" |
		awk '{ printf "writes writers=%d shoal_per_s=%.0f etcd_per_s=%.0f ratio=%.2f shoal_cpu_us=%.0f etcd_cpu_us=%.0f\n", $1, $2, $3, $2 / $3, $4, $5 }'
done
