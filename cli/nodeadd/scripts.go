package nodeadd

import _ "embed"

// The scripts that run on hosts, as root.
var (
	//go:embed scripts/inspect.sh
	inspectScript string
	//go:embed scripts/docker.sh
	dockerScript string
	//go:embed scripts/stage.sh
	stageScript string
	//go:embed scripts/install.sh
	installScript string
)

// startScript starts both daemons, now and at each boot. An engine that has no such unit is left alone.
const startScript = `systemctl enable --quiet --now shoal
if systemctl cat docker.service >/dev/null 2>&1; then systemctl enable --quiet --now docker.service; fi`

// connectScript fails if TCP port $2 of the address $1 is unreachable. Without bash, it cannot tell, and succeeds.
const connectScript = `! command -v bash >/dev/null || timeout 10 bash -c ': <>"/dev/tcp/$0/$1"' "$1" "$2"`

// requestScript passes an HTTP request to the daemon through the binary $1, with a timeout of $2 seconds. The daemon
// cancels a request when its input ends. Opening the input pipe for writing, too, keeps it from ending.
const requestScript = `timeout "$2" "$1" --host unix:///run/shoal.sock system dial-stdio 0<>/dev/stdin`
