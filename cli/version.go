package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"time"

	"github.com/docker/docker/api"
	"github.com/docker/docker/api/types"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// versions is the output of "shoal version". It uses Docker's field names, so that the same templates work.
type versions struct {
	Client clientVersion
	Server *types.Version
}

type clientVersion struct {
	Version           string
	APIVersion        string `json:"ApiVersion"`
	DefaultAPIVersion string
	GitCommit         string
	GoVersion         string
	Os                string
	Arch              string
	BuildTime         string `json:",omitempty"`
}

func versionCommand() command.Spec {
	return command.Spec{
		Name: "version", Usage: "Show the shoal version information", Arity: command.None, Run: command.Connected(version),
		Flags:    flags.Set{flags.Text("format", "f", format.InspectUsage)},
		Examples: versionExamples,
	}
}

func version(ctx context.Context, cli *command.CLI, client command.API, in command.Input) error {
	v := versions{Client: newClientVersion(cli)}
	// Print the client's version even if the server is unreachable.
	server, unreachable := client.ServerVersion(ctx)
	if unreachable == nil {
		v.Server = &server
		v.Client.APIVersion = client.ClientVersion()
	}
	if in.Changed("format") {
		return cmp.Or(format.One(cli.Out, in.Text("format"), v), unreachable)
	}
	return cmp.Or(printVersions(cli.Out, v), unreachable)
}

func newClientVersion(cli *command.CLI) clientVersion {
	return clientVersion{
		Version: cli.Build.Version, APIVersion: api.DefaultVersion, DefaultAPIVersion: api.DefaultVersion,
		GitCommit: cli.Build.Commit, BuildTime: cli.Build.Time,
		GoVersion: runtime.Version(), Os: runtime.GOOS, Arch: runtime.GOARCH,
	}
}

func printVersions(w io.Writer, v versions) error {
	var p format.Page
	c := v.Client
	version := c.APIVersion
	if c.APIVersion != c.DefaultAPIVersion {
		version += fmt.Sprintf(" (downgraded from %s)", c.DefaultAPIVersion)
	}
	p.Line("Client:")
	field := func(indent, name, value string) {
		if value != "" { // some builds have no git commit
			p.Line("%s%-*s%s", indent, 20-len(indent), name+":", value)
		}
	}
	field(" ", "Version", c.Version)
	field(" ", "API version", version)
	field(" ", "Go version", c.GoVersion)
	field(" ", "Git commit", c.GitCommit)
	field(" ", "Built", readableTime(c.BuildTime))
	field(" ", "OS/Arch", c.Os+"/"+c.Arch)
	if v.Server == nil {
		return p.Flush(w)
	}
	p.Line("\nServer:")
	if len(v.Server.Components) == 0 {
		field(" ", "Version", v.Server.Version)
		field(" ", "API version", v.Server.APIVersion)
	}
	for i, part := range v.Server.Components {
		p.Line(" %s:", part.Name)
		field("  ", "Version", part.Version)
		if i > 0 {
			for _, key := range slices.Sorted(maps.Keys(part.Details)) {
				field("  ", key, part.Details[key])
			}
			continue
		}
		d := part.Details
		field("  ", "API version", fmt.Sprintf("%s (minimum version %s)", d["ApiVersion"], d["MinAPIVersion"]))
		field("  ", "Go version", d["GoVersion"])
		field("  ", "Git commit", d["GitCommit"])
		field("  ", "Built", readableTime(d["BuildTime"]))
		field("  ", "OS/Arch", d["Os"]+"/"+d["Arch"])
		field("  ", "Experimental", d["Experimental"])
	}
	return p.Flush(w)
}

func readableTime(stamp string) string {
	if t, err := time.Parse(time.RFC3339Nano, stamp); err == nil {
		return t.Format(time.ANSIC)
	}
	return stamp
}
