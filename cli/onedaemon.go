package cli

import (
	"slices"
	"strings"
)

// isAboutOneDaemon reports whether a command acts on the daemon that it talks to, and not on the cluster. Such a command
// fails if the manager of a login is down, instead of using another manager.
func isAboutOneDaemon(command string) bool {
	return strings.HasPrefix(command, "system ") || slices.Contains([]string{
		"swarm init", "swarm join", "swarm leave", "swarm unlock", "backup restore", "import", "doctor", "login",
	}, command)
}
