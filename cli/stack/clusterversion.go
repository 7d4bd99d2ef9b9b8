package stack

import (
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// requireVersion refuses a flag that the managers of an older cluster would ignore or misread.
func requireVersion(ctx context.Context, cli *command.CLI, stack string, since api.ClusterVersion, flag string) error {
	index, err := cli.Cluster().StackIndex(ctx, stack)
	if err == nil && index.ClusterVersion < since {
		return fmt.Errorf("%s needs cluster version %s: upgrade all nodes first", flag, since)
	}
	return err
}
