// Command demo demonstrates shoal on several hosts. It creates a testbed, deploys a Compose project, injects
// failures, and leaves the testbed running for the user to explore.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// bedName is the name of the demo's testbed, which `make demo-down` removes.
const bedName = "demo"

func main() {
	var (
		hosts = flag.Int("hosts", 3, "number of hosts")
		shoal = flag.String("shoal", "bin/shoal", "binary to show")
		pause = flag.Duration("pause", 500*time.Millisecond, "time to read, on a terminal")
	)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	s := newStage(os.Stdout, *pause)
	if err := demonstrate(ctx, s, *hosts, *shoal); err != nil {
		s.printf("\n%s %v\n", s.paint(red, "The demonstration stopped:"), err)
		s.printf("Logs: go run ./internal/test/testbed/cmd/testbed -b %s logs    Clean up: make demo-down\n", bedName)
		os.Exit(1)
	}
}

func demonstrate(ctx context.Context, s *stage, hosts int, shoal string) error {
	if err := testbed.Remove(ctx, bedName, zap.NewNop()); err != nil {
		return err
	}
	bed, err := testbed.New(testbed.Config{Name: bedName, Hosts: hosts, Shoal: shoal})
	if err != nil {
		return err
	}
	story := &story{stage: s, bed: bed}
	for _, chapter := range []func(context.Context) error{
		story.machines,
		story.cluster,
		story.deploy,
		story.update,
		story.crashingRelease,
		story.rollback,
		story.hostLoss,
		story.hostBack,
		story.console,
	} {
		if err := chapter(ctx); err != nil {
			return err
		}
	}
	return nil
}

// plural formats a number of hosts.
func plural(n int) string {
	if n == 1 {
		return "1 host"
	}
	return fmt.Sprintf("%d hosts", n)
}
