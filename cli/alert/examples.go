package alert

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	addExamples = []command.Example{
		{Purpose: "Send alerts to an ntfy topic", Command: "shoal notify add ntfy https://ntfy.sh/TOPIC"},
		{Purpose: "Send alerts by email", Command: "shoal notify add email smtp://localhost:25 --from shoal@example.com --to ops@example.com"},
		{
			Purpose: "Tell a team about the problems and the deployments of its stack",
			Command: "shoal notify add ntfy https://ntfy.sh/TOPIC --name shop --stack shop --kind '*'",
		},
		{Purpose: "Let a monitor notice when the whole cluster is down", Command: "shoal notify add heartbeat https://hc-ping.com/UUID --every 5m"},
	}
	listExamples = []command.Example{
		{Purpose: "List the receivers and their delivery errors", Command: "shoal notify ls"},
	}
	testExamples = []command.Example{
		{Purpose: "Send a test message to every receiver", Command: "shoal notify test"},
	}
	rotateExamples = []command.Example{
		{Purpose: "Replace the URL of a receiver", Command: "shoal notify rotate ntfy https://ntfy.sh/TOPIC"},
	}
	alertsExamples = []command.Example{
		{Purpose: "List the firing and the past alerts", Command: "shoal notify alerts"},
	}
	removeExamples = []command.Example{
		{Purpose: "Stop sending alerts to a receiver", Command: "shoal notify rm slack"},
	}
)
