package compose

import (
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
)

// This file has the commands and flags of Compose that make no sense on a cluster, with the reasons.

const (
	whyNoPause = `the cluster would replace a frozen container as unhealthy: use "stop" and "start"`
	whyNoWatch = `the containers run on nodes that do not have your folder: run "up -d" after a change`
	whyNoPush  = `nodes get built images from each other, without a registry: to publish an image, use "docker build --push"`
	whyNoPorts = `the service's ports belong to its own containers on every node: publish a port with --publish`
	whyNoBake  = `the nodes build with their own engines: use "docker compose build" for this`
)

func refusedCommands() []command.Spec {
	var specs []command.Spec
	for _, c := range []struct{ name, why string }{
		{"attach", `a service's main process has no client: use "logs -f" for its output, or "run" for an interactive container`},
		{"commit", `a container's image would exist on one node only: use a Dockerfile and "build"`},
		{"export", `use "cp SERVICE:/ -" to get the files of a container as a tar archive`},
		{"pause", whyNoPause},
		{"publish", `use "shoal stack publish"`},
		{"push", whyNoPush},
		{"unpause", whyNoPause},
		{"volumes", `volumes belong to nodes: "shoal volume ls" lists them with their nodes and stacks`},
		{"watch", whyNoWatch},
	} {
		specs = append(specs, command.Spec{
			Name: c.name, Usage: "Not supported: " + c.why, Hidden: true, Arity: command.AnyNumber, AnyFlags: true,
			Run: func(context.Context, *command.CLI, command.Input) error {
				return fmt.Errorf(`"compose %s" is not supported on a cluster: %s`, c.name, c.why)
			},
		})
	}
	return specs
}

type refusedFlag struct {
	long, short string
	hasValue    bool
	why         string
}

// refusalsOf returns the refused flags of a command.
func refusalsOf(name string) []refusedFlag {
	switch name {
	case "up":
		return []refusedFlag{{"watch", "w", false, whyNoWatch}}
	case "run":
		const whyNoCapabilities = "a one-off container has the privileges of its service: set them in the Compose file"
		return []refusedFlag{
			{"service-ports", "P", false, whyNoPorts},
			{"use-aliases", "", false, "a one-off container gets no traffic for its service"},
			{"cap-add", "", true, whyNoCapabilities},
			{"cap-drop", "", true, whyNoCapabilities},
		}
	case "build":
		return []refusedFlag{
			{"push", "", false, whyNoPush},
			{"ssh", "", true, "the nodes cannot reach your SSH agent: use a build secret"},
			{"builder", "", true, whyNoBake},
			{"print", "", false, whyNoBake},
			{"check", "", false, whyNoBake},
			{"sbom", "", true, whyNoBake},
			{"provenance", "", true, whyNoBake},
		}
	case "config":
		const whyNoDigests = `a deployment pins the images: "compose images" shows their digests`
		return []refusedFlag{
			{"resolve-image-digests", "", false, whyNoDigests},
			{"lock-image-digests", "", false, whyNoDigests},
			{"hash", "", true, `the cluster compares specs, not hashes: "up --dry-run" shows what would change`},
			{"no-path-resolution", "", false, "paths are always resolved"},
			{"no-env-resolution", "", false, "env files are always resolved"},
		}
	}
	return nil
}

// withRefusedFlags adds the refused flags of a command to its flags, so that the user gets the reason.
func withRefusedFlags(name string, set ...*flags.Flag) flags.Set {
	for _, r := range refusalsOf(name) {
		if r.hasValue {
			set = append(set, ignoredValue(r.long, r.short))
		} else {
			set = append(set, flags.Bool(r.long, r.short, "").Hide())
		}
	}
	return set
}

func checkRefusedFlags(name string, in command.Input) error {
	for _, r := range refusalsOf(name) {
		if r.hasValue && in.Changed(r.long) || !r.hasValue && in.Bool(r.long) {
			return fmt.Errorf(`"compose %s --%s" is not supported on a cluster: %s`, name, r.long, r.why)
		}
	}
	return nil
}
