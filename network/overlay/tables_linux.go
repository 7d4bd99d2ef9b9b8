package overlay

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// tables holds the overlay's nftables tables for one IP version.
type tables struct {
	table *netkit.Table
	zones *netkit.Table
	// clients blocks clients from reaching tasks that do not allow them.
	clients  *clientFilter
	family   netkit.Family
	zoneless bool // the kernel does not support conntrack zones, and this has been logged
}

func newTables(f netkit.Family, log *zap.Logger) tables {
	return tables{family: f, table: netkit.NewTable(f, tableName, log), zones: netkit.NewTable(f, zonesName, log), clients: newClientFilter(f, log)}
}

// set configures the firewall and the conntrack zones. The state must have the same IP version as the tables.
func (t *tables) set(s State, bridges []string) error {
	if err := t.table.Set(ruleset(s, bridges)); err != nil {
		return fmt.Errorf("set overlay firewall for %s: %w", t.family, err)
	}
	return t.setZones(s.Tunnel.Peers)
}

// dropUntilConfigured installs a firewall without any networks, which blocks container traffic, unless the
// firewall table already exists.
func (t *tables) dropUntilConfigured() error {
	there, err := t.table.Exists()
	if err != nil || there {
		return err
	}
	if err := t.table.Set(ruleset(State{Family: t.family}, nil)); err != nil {
		return fmt.Errorf("block container traffic until the overlay firewall is configured: %w", err)
	}
	return nil
}

// verify repairs changes that other programs made to the nftables tables.
func (t *tables) verify() (repaired bool, err error) {
	checks := []func() (bool, error){t.table.Verify, t.zones.Verify, t.clients.verify}
	if t.zoneless {
		checks[1] = func() (bool, error) { return false, nil }
	}
	for _, check := range checks {
		changed, err := check()
		repaired = repaired || changed
		if err != nil {
			return repaired, err
		}
	}
	return repaired, nil
}

// differs lists the nftables tables that do not match the desired state.
func (t *tables) differs() (out []string, err error) {
	checks := []func() (string, error){t.table.Differs, t.zones.Differs, t.clients.differs}
	if t.zoneless {
		checks[1] = func() (string, error) { return "", nil }
	}
	for _, check := range checks {
		text, err := check()
		if err != nil {
			return nil, err
		}
		out = nonEmpty(out, text)
	}
	return out, nil
}

func (t *tables) clear() error {
	return errors.Join(t.clients.clear(), t.zones.Clear(), t.table.Clear())
}
