package cli

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	completionExamples = []command.Example{
		{Purpose: "Install the completion for bash", Command: "shoal completion bash > /etc/bash_completion.d/shoal"},
		{Purpose: "Install the completion for fish", Command: "shoal completion fish > ~/.config/fish/completions/shoal.fish"},
	}
	daemonExamples = []command.Example{
		{Purpose: "Run a node with detailed logs", Command: "shoal daemon --log-level debug"},
		{Purpose: "Accept clients on other machines", Command: "shoal daemon --api-addr tcp://0.0.0.0:2376"},
	}
	dockerSocketExamples = []command.Example{
		{Purpose: `Let "docker service ls" work without -H`, Command: "shoal system docker-socket on"},
		{Purpose: "Return the socket to the Docker engine", Command: "shoal system docker-socket off"},
	}
	manExamples = []command.Example{
		{Purpose: "Install the man pages", Command: "shoal man /usr/local/share/man/man1"},
	}
	versionExamples = []command.Example{
		{Purpose: "Show the versions of the client and the daemon", Command: "shoal version"},
	}
)
