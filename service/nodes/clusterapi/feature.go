package clusterapi

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/networks/floatingip"
)

// Feature returns the part of the daemon that manages the cluster itself: its nodes, keys, join tokens and
// registry credentials. The partitioned function reports whether so many nodes have stopped responding that
// the likely cause is the leader's own network connection.
func Feature(partitioned func() bool) feature.Feature {
	removeNodes := func(ctx context.Context, c *control.Control) error {
		return NodeRemover{Control: c, Partitioned: partitioned}.Run(ctx)
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Set(endpoint.MoveToWireGuard, StartMove),
			feature.Handle(endpoint.Paths, handlePaths),
			feature.Handle(endpoint.RotateNetworkKeys, handleRotateKeys),
			feature.Show(endpoint.ManagerAddresses, ManagerAddresses),
			feature.Show(endpoint.JoinTokens, JoinTokens),
			feature.Submit(endpoint.CreateJoinToken, CreateJoinToken),
			feature.Act(endpoint.RevokeJoinToken, RevokeJoinToken),
			feature.Show(endpoint.Registries, Registries),
			feature.Set(endpoint.SetRegistry, SetRegistry),
			feature.Act(endpoint.RemoveRegistry, RemoveRegistry),
			feature.Set(endpoint.RecordBackup, handleBackupSaved),
			feature.Find(endpoint.NodeData, NodeData),
			feature.SubmitFor(endpoint.RetireNode, RetireNode),
		},
		Jobs: []feature.Job{
			{Name: "root CA rotation", Run: RotateRoot},
			{Name: "move to WireGuard", Run: MoveNodes},
			{Name: "node removal", Run: removeNodes},
			{Name: "node retirement", Run: RemoveRetiredNodes},
			{Name: "gossip keys", Run: rotateGossipKeys},
		},
	}
}

// AccessFeature returns the part of the daemon that manages API tokens and roles.
func AccessFeature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.Tokens, Tokens),
			feature.Submit(endpoint.CreateToken, handleCreateToken),
			feature.SetFor(endpoint.UpdateToken, UpdateToken),
			feature.Handle(endpoint.RotateToken, handleRotateToken),
			feature.Act(endpoint.RemoveToken, RemoveToken),
			feature.Show(endpoint.Roles, Roles),
			feature.Set(endpoint.SetRole, SetRole),
			feature.Act(endpoint.RemoveRole, RemoveRole),
			feature.Handle(endpoint.CanI, handleCanI),
			feature.Show(endpoint.CallerRights, (*control.Control).Rights),
		},
	}
}

// FloatingIPFeature returns the feature that assigns floating IPs to nodes. self is the ID of this node.
func FloatingIPFeature(links floatingip.Links, self string, log *zap.Logger) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error {
		return floatingip.Run(ctx, c.Store, links, self, log.Named("address"))
	}
	return feature.Feature{
		Endpoints: []feature.Handler{feature.Show(endpoint.FloatingIPs, Addresses)},
		Jobs:      []feature.Job{{Name: "floating IPs", Run: run}},
	}
}

func rotateGossipKeys(ctx context.Context, c *control.Control) error {
	return gossip.RotateKeys(ctx, c.Store)
}

// handlePaths returns how the nodes of a WireGuard network reach each other.
func handlePaths(ctx context.Context, c *control.Control, in feature.Query[endpoint.PathsParams]) (api.ClusterPaths, error) {
	return Paths(ctx, c, in.Params)
}

func handleRotateKeys(ctx context.Context, c *control.Control, _ feature.Path) (feature.None, error) {
	return feature.None{}, RotateKeys(ctx, c)
}

// handleBackupSaved records that the client has a complete backup.
func handleBackupSaved(ctx context.Context, c *control.Control, saved endpoint.BackupSaved) error {
	return BackupSaved(ctx, c, saved.Saved)
}

func handleCreateToken(ctx context.Context, c *control.Control, req api.TokenRequest) (api.TokenSecret, error) {
	created, err := CreateToken(ctx, c, req)
	if err != nil {
		return api.TokenSecret{}, err
	}
	c.Log.Info("token created", zap.String("token", req.Name), zap.String("role", req.Role), zap.Stringer("by", c.Caller()))
	return created, nil
}

func handleRotateToken(ctx context.Context, c *control.Control, in feature.Query[endpoint.RotateTokenParams]) (api.TokenSecret, error) {
	var overlap time.Duration
	if text := in.Params.KeepOld; text != "" {
		var err error
		if overlap, err = parse.Duration(text); err != nil {
			return api.TokenSecret{}, control.Invalid("invalid value for keepOld: %s: must be a duration, such as 24h", text)
		}
	}
	return RotateToken(ctx, c, in.Ref, overlap)
}

// handleCanI answers whether the caller itself may do something.
func handleCanI(_ context.Context, c *control.Control, in feature.Query[endpoint.CanIParams]) (api.Permission, error) {
	return c.CanI(access.Verb(in.Params.Verb), access.Kind(in.Params.Kind), in.Params.Stack)
}
