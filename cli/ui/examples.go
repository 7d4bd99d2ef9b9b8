package ui

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var uiExamples = []command.Example{
	{Purpose: "Open the console", Command: "shoal ui"},
	{Purpose: "Print a URL with a fixed port", Command: "shoal ui --no-open --listen 127.0.0.1:9000"},
}
