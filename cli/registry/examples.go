package registry

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	loginExamples = []command.Example{
		{Purpose: "Let all nodes pull from a private registry", Command: "shoal registry login -u ann --password-stdin ghcr.io < token.txt"},
	}
	logoutExamples = []command.Example{
		{Purpose: "Remove the credentials of a registry", Command: "shoal registry logout ghcr.io"},
	}
	listExamples = []command.Example{
		{Purpose: "List the registries that have credentials", Command: "shoal registry ls"},
	}
)
