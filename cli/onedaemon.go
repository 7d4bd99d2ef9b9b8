package cli

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	swarmcli "github.com/shoal-cluster/shoal/cli/swarm"
	"github.com/shoal-cluster/shoal/cluster/client"
)

// chooseDaemon says which daemons a command may use. Most commands are about the cluster, and need no entry here.
func chooseDaemon(ctx context.Context, cli *command.CLI, name string, in command.Input) {
	switch {
	case slices.Contains([]string{"swarm init", "swarm join"}, name):
		cli.PreferIdleDaemon(ctx, nil)
		cli.StayAtHost()
		cli.ExpectNewManagers()
	case name == "swarm leave", strings.HasPrefix(name, "system "):
		cli.PreferIdleDaemon(ctx, nil)
		cli.StayAtHost()
	case name == "info":
		cli.PreferIdleDaemon(ctx, nil)
		cli.PreferHost()
	case name == "backup restore" && !in.Changed("stack"):
		// Only a full backup can replace an empty cluster. A backup file needs a daemon that is in no cluster.
		cli.PreferIdleDaemon(ctx, func(ctx context.Context, cluster *command.CLI) bool {
			return !slices.ContainsFunc(in.Args, swarmcli.IsBackupFile) && awaitsRestore(ctx, cluster, in.Bool("dry-run"))
		})
		cli.StayAtHost()
		cli.ExpectNewManagers()
	case slices.Contains([]string{"backup ls", "backup verify"}, name) && len(in.Args) > 0:
		// A daemon needs no cluster to read a backup, and the login's cluster may be the one that was lost.
		cli.PreferIdleDaemon(ctx, func(ctx context.Context, cluster *command.CLI) bool {
			_, err := os.Stat(in.Args[0])
			return err != nil && answers(ctx, cluster)
		})
	case name == "doctor" && in.Bool("quiet"):
		cli.StayAtHost() // The exit code cannot say that it is about another server.
	case name == "doctor" && in.Changed("format"):
		cli.AnnounceBypass()
		cli.StayAtHost() // A program would take the rows for those of the login's server.
	case name == "doctor":
		cli.AnnounceBypass() // The findings speak of "this node".
		cli.ExamineHost()
	case slices.Contains([]string{"swarm unlock", "import", "login"}, name):
		cli.StayAtHost()
	case slices.Contains([]string{"node demote", "node promote", "node rm"}, name), name == "node update" && in.Changed("role"):
		cli.ExpectNewManagers()
		// After the command, the login's own server may be unable to name the other managers.
		if cli.Login() != nil && answers(ctx, cli) {
			cli.RefreshManagers(ctx)
		}
	}
}

func answers(ctx context.Context, cli *command.CLI) bool {
	docker, err := cli.API()
	if err == nil {
		_, err = docker.Ping(ctx)
	}
	return err == nil
}

// awaitsRestore reports whether a cluster is empty, or has recently got a restore. The daemon makes the exact check.
func awaitsRestore(ctx context.Context, cli *command.CLI, isDryRun bool) bool {
	l := cli.Login()
	if l == nil {
		return false
	}
	services, err := client.GetDocker[[]swarm.Service](ctx, cli.Cluster(), "/services")
	if err == nil && len(services) == 0 {
		if !isDryRun {
			_ = l.BeginRestore(time.Now()) // The home directory of a CI job may be read-only.
		}
		return true
	}
	return l.HasRecentRestore(time.Now())
}
