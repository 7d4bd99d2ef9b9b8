// Package migration converts the cluster state that earlier releases have stored.
// DESIGN.md says when the steps run.
package migration

import (
	"context"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// step is one conversion. It must restart no task, and must be safe to repeat after a crash at any point. Exactly one of
// its functions is set.
type step struct {
	name string
	// early writes only what the managers of the last release also understand, and needs no other node.
	early func(context.Context, *store.Store) error
	// final runs when no manager of the last release can return. The leader's other jobs run at the same time.
	final func(context.Context, *control.Control) error
}

// steps has the early steps first. A step may rely on the steps before it.
var steps = []step{
	{name: "first data version", early: recordFirstDataVersion},
	{name: "source address of the reverse proxy", early: recordProxySource},
	{name: "IPv6 prefixes", early: restoreIPv6},
	{name: "network problems of nodes", early: each(nodes, codeNetworkProblem)},
	{name: "problems of floating IPs", early: each(nodes, redactAddressProblems)},
	{name: "rollouts", early: each(services, adoptRollout)},
	{name: "registry credentials", early: each(services, keyCredentials)},
	{name: "locations of volume backups", early: each(volumes, locateBackups)},
	{name: "passphrases of volume backups", early: each(volumes, addTrimmedPassphrases)},
	{name: "incomplete restores of volumes", early: each(volumes, markIncompleteRestore)},
	{name: "refused transfers to volume replicas", early: each(volumes, retryRefusedTransfers)},
	{name: "declarations of volumes", early: declareVolumes},
	{name: "groups of services with data", early: each(services, adoptDataGroup)},
	{name: "problems of alert receivers", early: each(receivers, redactReceiver)},
	{name: "problems of audit log forwarding", early: each(auditDeliveries, redactAuditDelivery)},
	{name: "unfetched paths of git stacks", early: each(gitStacks, tolerateUnfetched)},
	{name: "releases of stacks", early: convertReleases},
	{name: "types and standings of releases", early: typeReleases},
	{name: "numbers of deployments", early: copyOrders},

	{name: "fields that older managers have dropped", final: resend},
	{name: "project files", final: moveProjectFiles},
	{name: "orders of deployments", final: deleteOrders},
}

// Prepare runs the early steps, unless the state is fully converted. A leader calls it before it acts on the state, and a
// restore calls it for the state in a backup.
func Prepare(ctx context.Context, s *store.Store) error {
	if isConverted(s.View()) {
		return nil
	}
	for _, step := range steps {
		if step.early == nil {
			break
		}
		if err := step.early(ctx, s); err != nil {
			return fmt.Errorf("convert the %s: %w", step.name, err)
		}
	}
	return nil
}

// Feature returns the leader's job that completes the conversion.
func Feature() feature.Feature {
	return feature.Feature{Jobs: []feature.Job{{Name: "data migration", Run: Complete}}}
}

// Complete waits until all managers run this release, raises the data version, and runs the final steps. Prepare must
// have succeeded.
func Complete(ctx context.Context, c *control.Control) error {
	if err := awaitDataVersion(ctx, c.Store); err != nil || isConverted(c.Store.View()) {
		return err
	}
	for _, step := range steps {
		if step.final == nil {
			continue
		}
		if err := step.final(ctx, c); err != nil {
			return fmt.Errorf("convert the %s: %w", step.name, err)
		}
	}
	err := c.Store.Update(ctx, func(tx *store.Tx) error { return tx.Put(api.CurrentDataVersion()) })
	if err != nil {
		return fmt.Errorf("record the end of the conversion: %w", err)
	}
	c.Log.Info("converted the cluster state", zap.Stringer("version", api.CurrentVersion))
	return nil
}

// recordFirstDataVersion marks the data of releases before 0.5.0, which cannot read the kinds that a leader stores from now on.
func recordFirstDataVersion(ctx context.Context, s *store.Store) error {
	return s.Update(ctx, func(tx *store.Tx) error {
		if tx.Cluster() == nil || tx.DataVersion() > 0 {
			return nil
		}
		return tx.Put(&api.DataVersion{Meta: api.Meta{ID: api.DataVersionID}, Since: api.NewClusterVersion(0, 5)})
	})
}

// awaitDataVersion raises the data version as soon as that is safe. It rises before the final steps, because it keeps
// managers of the last release out.
func awaitDataVersion(ctx context.Context, s *store.Store) error {
	feed := s.Watch(api.KindCluster, api.KindNode)
	defer feed.Close()
	for s.View().DataVersion() < api.CurrentVersion {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			feed.Take()
		}
		if err := s.Update(ctx, raiseDataVersion); err != nil {
			return fmt.Errorf("raise the data version: %w", err)
		}
	}
	return nil
}

func raiseDataVersion(tx *store.Tx) error {
	cluster := tx.Cluster()
	if cluster == nil || tx.DataVersion() >= api.CurrentVersion {
		return nil
	}
	managers := tx.Managers()
	mayBeOld := func(n *api.Node) bool {
		return !n.Supports(api.CurrentVersion) || cluster.Maintenance.MayReplaceBinary(n.ID)
	}
	if slices.ContainsFunc(managers, mayBeOld) {
		return nil
	}
	for _, n := range managers {
		tx.Check(n)
	}
	version := api.CurrentDataVersion()
	version.Converting = true
	return tx.Put(version)
}

func isConverted(v *store.View) bool {
	stored, exists := v.DataVersions.Get(api.DataVersionID)
	return exists && stored.Since >= api.CurrentVersion && !stored.Converting
}

// resend repairs the other managers' copies of the state; see store.Store.Resend.
func resend(ctx context.Context, c *control.Control) error {
	if len(c.Store.View().Managers()) < 2 {
		return nil
	}
	return c.Store.Resend(ctx)
}
