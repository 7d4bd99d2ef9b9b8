package swarmimport

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var importExamples = []command.Example{
	{Purpose: "Show the migration plan without changing anything", Command: "shoal import --from unix:///var/run/docker.sock"},
	{Purpose: "Move this node to shoal", Command: "shoal import --from unix:///var/run/docker.sock --apply"},
}
