package e2e

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// The steps in this file follow the guides production.md, highly-available-databases.md and volumes-and-backups.md.

func (o *shopOwner) enableHA(t *testing.T) error {
	for range shopVolumes {
		o.edit(t, "compose.yaml", `shoal.ha: "${HA:-false}"`, `shoal.ha: "true"`)
	}
	return o.release(t)
}

// followChecklist completes the items that the Compose file and the other steps do not cover.
func (o *shopOwner) followChecklist(t *testing.T) error {
	o.bucket.prepareForRaceDetector(t, o.servers[0])
	o.backedUp = o.customer.orders()
	o.must(t, `shoal backup save --all --every 1d "$TARGET"`)
	o.must(t, "shoal notify add webhook "+o.receiver)
	o.must(t, "shoal notify add heartbeat "+o.receiver)
	o.must(t, "shoal token create --role deploy --stack shop --ttl 90d ci >~/ci.token")

	octets := o.servers[0].IP.As4()
	octets[3] = 200
	floatingIP := netip.AddrFrom4(octets)
	o.must(t, fmt.Sprintf("shoal swarm update --address %s/24", floatingIP))
	o.customer.resolveTo(floatingIP)

	// Doctor's exit code ignores the checklist, and its other checks depend on the test machine.
	report := o.shell("shoal doctor --all --format '{{.Check}} {{.Level}} {{.Subject}}'")
	for _, item := range []string{"backups", "alerts", "managers", "replication", "ports"} {
		if !strings.Contains(report.Stdout, "production ok "+item) {
			return fmt.Errorf("doctor does not accept the checklist's item %q:\n%s%s", item, report.Stdout, report.Stderr)
		}
	}
	return nil
}

// acceptAlerts returns the URL of a server that accepts every request.
func acceptAlerts(t *testing.T, h *testbed.Host) string {
	t.Helper()
	listener, err := h.Listen("tcp", ":8000")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go func() { _ = server.Serve(listener) }() // Serve fails when the server is closed.
	t.Cleanup(func() { _ = server.Close() })
	return url(h, "8000")
}

func (o *shopOwner) rehearseRestore(t *testing.T) error {
	if err := o.expect(t, 0, `shoal backup restore --stack shop --as shop-test "$TARGET"`); err != nil {
		return err
	}
	if err := o.checkVersion(t, "shop-test", o.productionVersion); err != nil {
		return err
	}
	if err := o.checkData("shop-test", o.backedUp); err != nil {
		return err
	}
	return o.expect(t, 0, "shoal stack rm shop-test")
}

// loseEverythingAndRestore restores the cluster on a server that has no images. The customer keeps the floating IP and
// the certificate authority of the lost cluster.
func (o *shopOwner) loseEverythingAndRestore(t *testing.T) error {
	o.moveDatabaseOffLeader(t)
	beforeBackup := time.Now()
	o.must(t, `shoal backup save --all "$TARGET"`)
	cutPower(t, o.servers...)
	o.customer.allowLossSince(beforeBackup)

	o.servers = []*testbed.Host{o.bed.Host(4)}
	if err := o.expect(t, 0, `shoal backup restore "$TARGET"`); err != nil {
		return err
	}
	return o.checkCronJob(t)
}

// moveDatabaseOffLeader makes each run restore the harder case. The new server takes the identity of the leader that made
// the backup, and the other nodes are removed. So a volume of another node has no home node during the restore.
func (o *shopOwner) moveDatabaseOffLeader(t *testing.T) {
	listed, err := roles(o.servers[0])
	if err != nil {
		t.Fatal(err)
	}
	data := volumeIs(t, o.servers[0], "shop_data", func(s api.VolumeStatus) bool { return s.State == "ready" })
	if listed[data.Node] == "Ready Leader" {
		follower := slices.IndexFunc(o.servers, func(h *testbed.Host) bool { return h.Name != data.Node })
		o.must(t, "shoal volume move shop_data "+o.servers[follower].Name)
	}
}
