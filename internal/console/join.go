package console

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func joinActions() map[string]action {
	return map[string]action{
		"create-join-token": {
			needs: "update swarm", label: "Create join command", command: "swarm join-token {role} --ttl {ttl}",
			run: createJoinToken, showsResult: true,
		},
		"revoke-join-token": {
			needs: "update swarm", label: "Revoke", command: "swarm join-token {role} --revoke {id}", run: revokeJoinToken, style: danger,
			title: "Revoke the join token {id}?", ask: "No more nodes can join with it. The nodes that have joined stay.",
		},
	}
}

// joinCommandsPage is the data for the page that explains how to add a node to the cluster.
type joinCommandsPage struct {
	// Worker and Manager are the join commands. They are empty if the user lacks permission to see them.
	Worker, Manager string
	Tokens          []api.JoinToken
}

func join(v *visit) (any, error) {
	var p joinCommandsPage
	rights, err := v.rights()
	if err != nil || !rights.May("update swarm") {
		return p, err
	}
	cluster, err := v.conn.SwarmInspect(v.Context())
	if err != nil || cluster.JoinTokens.Worker == "" {
		return p, err
	}
	leader, err := leaderAddress(v.Context(), v.conn)
	if err != nil {
		return nil, err
	}
	p.Worker = joinCommand(cluster.JoinTokens.Worker, leader)
	p.Manager = joinCommand(cluster.JoinTokens.Manager, leader)
	p.Tokens, _ = v.cluster.JoinTokens(v.Context()) // The commands are useful without this list.
	return p, nil
}

func joinCommand(token, manager string) string {
	return fmt.Sprintf("shoal swarm join --token %s %s", token, manager)
}

func leaderAddress(ctx context.Context, docker *dockerclient.Client) (string, error) {
	all, err := docker.NodeList(ctx, swarm.NodeListOptions{Filters: filters.NewArgs(filters.Arg("role", "manager"))})
	if err != nil {
		return "", err
	}
	for _, n := range all {
		if m := n.ManagerStatus; m != nil && m.Leader {
			return m.Addr, nil
		}
	}
	return "", errors.New("the cluster has no leader: try again in a moment")
}

func createJoinToken(ctx context.Context, o *operation) error {
	ttl, err := o.durationField("ttl")
	if err != nil {
		return err
	}
	if ttl == 0 {
		return fmt.Errorf("ttl %q: must be longer than 0, such as 24h", o.field("ttl"))
	}
	leader, err := leaderAddress(ctx, o.Docker)
	if err != nil {
		return err
	}
	made, err := o.Cluster.CreateJoinToken(ctx, api.JoinTokenRequest{Role: swarm.NodeRole(o.field("role")), TTL: ttl})
	if err != nil {
		return err
	}
	o.print("Run this command as root on the new node before " + made.Expires.UTC().Format(time.DateTime) + " UTC:")
	o.secret = joinCommand(made.Token, leader)
	return nil
}

func revokeJoinToken(ctx context.Context, o *operation) error {
	return o.report(o.field("id"), o.Cluster.RevokeJoinToken(ctx, o.field("id")))
}
