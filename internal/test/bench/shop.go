package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// shopDeployScript deploys a copy of the project in $1 with the binary $0, and makes its volumes highly available.
const shopDeployScript = `cd "$1"
: >.env
"$0" env set -p shop --generate DB_PASSWORD HA=true
"$0" up -p shop`

var shopVolumes = []string{"shop_data", "shop_uploads"}

// shop is examples/shop on three managers.
type shop struct {
	*many
	// kept has the orders that every later failover must keep.
	kept []order
}

// shopFailover measures how long examples/shop accepts no order after a host has died. The rounds kill the home nodes of
// the two volumes in turn, so each round is a failover. A last round kills a host without data.
func shopFailover(ctx context.Context, l *lab) error {
	return withMany(ctx, l, haManagers, 0, func(m *many) error {
		s := &shop{many: m}
		if err := s.deploy(ctx); err != nil {
			return err
		}
		withData, withoutData := &subject{name: "a home node"}, &subject{name: "a node without data"}
		fmt.Println()
		for round := range l.rounds + 1 {
			row, volumeName := withData, shopVolumes[round%len(shopVolumes)]
			if round == l.rounds {
				row, volumeName = withoutData, ""
			}
			sample, err := s.loseHost(ctx, volumeName)
			if err != nil {
				return fmt.Errorf("round %d: %w", round+1, err)
			}
			row.samples = append(row.samples, sample)
		}
		title := fmt.Sprintf("A host of examples/shop dies: %s (%d failovers, each passed pg_amcheck)", api.HALabel, l.rounds)
		printTable(os.Stdout, title, []string{"s without an order", "accepted orders lost"}, []*subject{withData, withoutData})
		return nil
	})
}

func (s *shop) deploy(ctx context.Context) (err error) {
	if err := testbed.ImportPublicImages(ctx, s.hosts...); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "shop")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.CopyFS(dir, os.DirFS("examples/shop")); err != nil {
		return err
	}
	return s.hosts[0].Run(ctx, "sh", "-ec", shopDeployScript, s.hosts[0].ShoalBinary(), dir).Err()
}

// loseHost kills the home node of a volume while customers order, and boots it again when the shop is back. Without a
// volume name, it kills a host that is no home node.
func (s *shop) loseHost(ctx context.Context, volumeName string) ([]float64, error) {
	victim, roles, err := s.chooseVictim(ctx, volumeName)
	if err != nil {
		return nil, err
	}
	survivor := s.others(haManagers, victim)[rand.IntN(haManagers-1)]
	c, err := newCustomers(s.bed.Client(), survivor)
	if err != nil {
		return nil, err
	}
	stop := c.start(ctx)
	defer stop()
	if err := c.awaitOrder(ctx, 0); err != nil {
		return nil, err
	}
	s.kept = append(s.kept, c.accepted()...)
	for _, name := range shopVolumes {
		if _, err := (volume{s.many, name}).awaitReplica(ctx); err != nil {
			return nil, err
		}
	}
	time.Sleep(rand.N(4 * time.Second)) // This spans two lease renewals and two transfers.

	died := time.Now()
	if err := errors.Join(victim.LinkDown(), victim.Crash(ctx)); err != nil {
		return nil, err
	}
	// If the loss kept other nodes from renewing their leases, the shop would stop only now.
	if err := c.awaitOrder(ctx, api.DefaultLease*3/2); err != nil {
		return nil, err
	}
	if err := errors.Join(awaitShopTasks(ctx, survivor), c.awaitOrder(ctx, 0)); err != nil {
		return nil, err
	}
	stop()
	downtime := c.longestGapSince(died)
	lost, err := s.checkData(survivor, c.accepted())
	if err != nil {
		return nil, err
	}
	fmt.Printf("%s %v died: %.1f s without an order, %d orders lost\n", victim.Name, roles, downtime.Seconds(), lost)
	return []float64{downtime.Seconds(), float64(lost)}, errors.Join(victim.LinkUp(), victim.Boot(ctx), s.whole(ctx, haManagers))
}

// awaitShopTasks waits until all tasks count as running. The shop can take an order before all health checks have passed.
func awaitShopTasks(ctx context.Context, manager *testbed.Host) error {
	for _, task := range []string{"shop_db", "shop_web.1", "shop_web.2", "shop_worker"} {
		runs := func() error { return manager.Shoal("exec", task, "--", "sh", "-c", ":").Err() }
		if err := testbed.Poll(ctx, shopRecovery, runs); err != nil {
			return err
		}
	}
	return nil
}

// chooseVictim returns the host for loseHost, and what that host has: volumes, and the role of the leader.
func (s *shop) chooseVictim(ctx context.Context, volumeName string) (*testbed.Host, []string, error) {
	roles := map[string][]string{}
	for _, name := range shopVolumes {
		status, err := volume{s.many, name}.status(ctx)
		if err != nil {
			return nil, nil, err
		}
		roles[status.Node] = append(roles[status.Node], name)
	}
	i := slices.IndexFunc(s.hosts, func(h *testbed.Host) bool {
		return slices.Contains(roles[h.Name], volumeName) || volumeName == "" && len(roles[h.Name]) == 0
	})
	if i < 0 {
		return nil, nil, fmt.Errorf("volume %s has no home node", volumeName)
	}
	_, leader, err := s.look(ctx)
	if err != nil {
		return nil, nil, err
	}
	roles[leader.Name] = append(roles[leader.Name], "leader")
	return s.hosts[i], roles[s.hosts[i].Name], nil
}

// checkData checks the database's integrity, and that no replicated order is lost. It returns the number of recent
// orders that have no row, or no intact upload.
func (s *shop) checkData(manager *testbed.Host, recent []order) (lost int, err error) {
	const amcheck = "PGPASSWORD=$(cat /run/secrets/db_password) " +
		"pg_amcheck --no-password -U postgres --install-missing --heapallindexed --parent-check postgres"
	if err := manager.Shoal("exec", "shop_db", "--", "sh", "-c", amcheck).Err(); err != nil {
		return 0, fmt.Errorf("check the database's integrity: %w", err)
	}
	const list = `psql -Atc "SELECT upload FROM orders"; cd /uploads; sha256sum *[0-9a-f]`
	listed := manager.Shoal("exec", "shop_web.1", "--", "sh", "-ec", list)
	if err := listed.Err(); err != nil {
		return 0, err
	}
	found := map[string]bool{}
	for line := range strings.SplitSeq(listed.Stdout, "\n") {
		found[line] = true
	}
	countLost := func(orders []order) (count int) {
		for _, o := range orders {
			if !found[o.upload] || !found[o.upload+"  "+o.upload] {
				count++
			}
		}
		return count
	}
	if count := countLost(s.kept); count > 0 {
		return 0, fmt.Errorf("%d orders are lost that the volume replicas had", count)
	}
	return countLost(recent), nil
}
