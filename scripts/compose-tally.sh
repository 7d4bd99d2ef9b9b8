#!/bin/sh
# Counts how many Compose projects "shoal up --dry-run" accepts. It changes nothing, and asks no registry,
# but it fetches the repositories that build contexts name.
#
#   DOCKER_HOST=... scripts/compose-tally.sh FOLDER...
#
# SHOAL names the binary. The output of each project is kept in the directory OUT, or in a new temporary directory.
set -u

shoal=${SHOAL:-shoal}
out=${OUT:-$(mktemp -d)}
mkdir -p "$out"
accepted=0 privileged=0 refused=0 n=0

for folder in "$@"; do
	n=$((n + 1))
	log="$out/$n-$(printf %s "$folder" | tr -c 'A-Za-z0-9._-' _ | tail -c 100)"
	(cd "$folder" && "$shoal" up --dry-run --pull never --project-name tally) >"$log.out" 2>"$log.err"
	case $? in
	0 | 3) # With exit code 3, the project is accepted, but this cluster has no node for some of its tasks.
		accepted=$((accepted + 1))
		continue
		;;
	esac
	# Problems of the files are on standard error, and refusals of the cluster are part of the plan.
	{ grep -v '^Warning: ' "$log.err"; sed -n 's/^ *refused: //p' "$log.out"; } >"$log.why"
	if [ -s "$log.why" ] && ! grep -qv -e --allow-privileged "$log.why"; then
		privileged=$((privileged + 1))
	else
		refused=$((refused + 1))
		echo "refused: $folder: $(head -n 1 "$log.why")"
	fi
done

echo "$n projects: $accepted accepted, $privileged refused only for privileges, $refused refused; the output is in $out"
