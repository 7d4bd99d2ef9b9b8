// Command bench compares shoal with the plain Docker engine, on which shoal is built, and with Docker Swarm,
// which shoal replaces. Each experiment prints a table.
//
// Only the ratios within one table are meaningful. The subjects are measured in turn, round after round, so
// that other load on the machine affects all of them equally.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

func main() {
	var (
		shoal  = flag.String("shoal", "bin/shoal", "binary to measure")
		rounds = flag.Int("rounds", 7, "how often each thing is measured")
		bed    = flag.String("bed", "bench", "name of the testbed, which is removed afterwards; another one permits measurements at the same time")
		only   = flag.String("only", "", "measure only these, by name, with commas between: "+strings.Join(names(), ", "))

		against = flag.String("against", "", `run only the comparison with "swarm", or with the last release ("released")`)
		picture = flag.String("svg", "", "file for a picture of the comparison with Docker Swarm")

		compose = flag.String("compose", "", "program of the current Docker Compose, for levels")

		volumeGB     = flag.Float64("volume-gb", 10, "size of the large file of volumes; the disk needs twice that")
		volumeRounds = flag.Int("volume-rounds", 1, "how often volumes are copied")
		volumeParts  = flag.String("volume-parts", "large,small,limit,postgres", "what to measure of volumes")

		replicationGB    = flag.Float64("replication-gb", 1, "size of the database for replication; the disk needs three times that")
		replicationFiles = flag.String("replication-files", "100000,1000000", "numbers of files for replicatedfiles")

		forContinuous continuousOptions
	)
	forContinuous.declareFlags()
	flag.Parse()
	l := &lab{
		shoalPath: *shoal, composePath: *compose, manyName: *bed + "-many", rounds: *rounds,
		volumeGB: *volumeGB, volumeRounds: max(*volumeRounds, 1), volumeParts: strings.Split(*volumeParts, ","),
		replicationGB: *replicationGB, replicationFiles: *replicationFiles,
		continuous: forContinuous,
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	switch *against {
	case "":
		err = l.measure(ctx, *bed, *only)
	case "swarm":
		err = l.againstSwarm(ctx, *picture)
	case "released":
		err = l.againstReleased(ctx, *only)
	default:
		err = fmt.Errorf(`invalid value %q for -against: use "swarm" or "released"`, *against)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// experiment is a named measurement.
type experiment struct {
	name string
	run  func(ctx context.Context, l *lab) error
}

func experiments() []experiment {
	return []experiment{
		{"memory", memory},
		{"size", size},
		{"idlecost", idleCost},
		{"idleservices", inStartLab(idleServices)},
		{"start", inStartLab(start)},
		{"stopfirst", inStartLab(stopFirst)},
		{"wake", inStartLab(wake)},
		{"startcosts", inStartLab(startCosts)},
		{"images", images},
		{"deploy", deploy},
		{"edit", edit},
		{"editlarge", editLarge},
		{"levels", levels},
		{"create", create},
		{"streams", streams},
		{"interfaces", interfaces},
		{"idle", idle},
		{"figures", figures},
		{"command", commandStart},
		{"mesh", mesh},
		{"across", across},
		{"redeploy", redeploy},
		{"router", smallRequests},
		{"http", httpRoutes},
		{"http2", http2},
		{"gzip", compressed},
		{"websockets", webSockets},
		{"failover", failover},
		{"handover", handover},
		{"hostloss", hostloss},
		{"ha", highAvailability},
		{"shop", shopFailover},
		{"writes", writes},
		{"volumes", volumes},
		{"replication", replication},
		{"replicatedfiles", replicatedFiles},
		{"steadypoints", steadyPoints},
		{"points", restorePoints},
		{"backups", backups},
		{"continuous", continuous},
	}
}

func names() (ns []string) {
	for _, e := range experiments() {
		ns = append(ns, e.name)
	}
	return ns
}

// lab is the benchmark environment. It has a host that runs shoal and a host that runs Docker Swarm, each
// with its own Docker engine, and a client host. The hosts are in a testbed that is removed afterwards.
type lab struct {
	shoalPath   string
	composePath string
	manyName    string // name of the testbed for experiments that need several hosts
	shoal, peer *testbed.Host
	client      *testbed.Host
	rounds      int

	volumeGB     float64
	volumeRounds int
	volumeParts  []string

	replicationGB    float64
	replicationFiles string

	continuous continuousOptions
}

func (l *lab) measure(ctx context.Context, bedName, only string) (err error) {
	if err := testbed.Remove(ctx, bedName, zap.NewNop()); err != nil {
		return err
	}
	bed, err := testbed.New(testbed.Config{Name: bedName, Hosts: 2, Shoal: l.shoalPath, Owner: os.Getpid(), QuietEngines: true})
	if err != nil {
		return err
	}
	defer func() {
		// The testbed must be removed even if a signal canceled ctx.
		if derr := bed.Down(context.WithoutCancel(ctx)); err == nil {
			err = derr
		}
	}()
	if err := bed.Up(ctx); err != nil {
		return err
	}
	if err := bed.ImportWeb(ctx, "."); err != nil {
		return err
	}
	l.shoal, l.peer, l.client = bed.Host(0), bed.Host(1), bed.Client()
	if err := l.found(ctx); err != nil {
		return err
	}
	fmt.Printf("%s, load average %s\n", time.Now().Format(time.DateTime), loadAverage())
	for _, e := range experiments() {
		if only != "" && !slices.Contains(strings.Split(only, ","), e.name) {
			continue
		}
		if err := e.run(ctx, l); err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
	}
	fmt.Printf("\nload average %s\n", loadAverage())
	return nil
}

// found creates the shoal cluster and the Docker Swarm cluster.
func (l *lab) found(ctx context.Context) error {
	if err := l.shoal.StartShoal(ctx); err != nil {
		return err
	}
	if err := l.shoal.Shoal("swarm", "init").Err(); err != nil {
		return err
	}
	return l.peer.EngineDocker("swarm", "init", "--advertise-addr", l.peer.IP.String()).Err()
}

func loadAverage() string {
	raw, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	return strings.Join(strings.Fields(string(raw))[:3], " ")
}
