# Finds the daemon's data directory, for the script that follows.
data=$(sed -n 's/^[[:space:]]*SHOAL_DATA_DIR=//p' /etc/default/shoal 2>/dev/null | tail -n 1 | tr -d "\"'\r")
data=${data:-/var/lib/shoal}

data_format() {
	format=$(sed -n 's/.*"Format": *\([0-9][0-9]*\).*/\1/p' "$data/node.json" 2>/dev/null || :)
	echo "${format:-1}"
}

