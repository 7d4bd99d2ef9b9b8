package testbed

import (
	"context"
	"testing"

	"golang.org/x/sync/errgroup"
)

// StartMachines creates a testbed and boots n machines with systemd in it, named h1, h2 and so on. See
// StartSystem for the arguments. If the test fails, the end of each machine's journal is printed.
func StartMachines(t testing.TB, n int, root Debian, shared ...string) (*Bed, []*Host) {
	t.Helper()
	bed := Start(t, n, WithoutEngines())
	machines := make([]*Host, n)
	group, ctx := errgroup.WithContext(t.Context())
	for i, h := range bed.Hosts() {
		group.Go(func() (err error) {
			machines[i], err = h.StartSystem(ctx, h.Name, root, shared...)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), commandTime)
		defer cancel()
		for _, m := range machines {
			journal := m.Run(ctx, "/bin/journalctl", "--no-pager", "--lines", "40", "--unit", "shoal", "--unit", "docker")
			t.Logf("end of the journal of %s:\n%s", m.Name, journal.Stdout)
		}
	})
	return bed, machines
}
