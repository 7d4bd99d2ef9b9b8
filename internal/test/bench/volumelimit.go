package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// limitedMove measures the transfer rate of a volume move with --limit, using the byte counter of the sending
// host's network interface.
func (m *many) limitedMove(ctx context.Context, _ *lab) error {
	// The limit uses MB of 1024 × 1024 bytes, as Docker's limits do. It equals 21.0 of the decimal MB used
	// in this benchmark.
	const size, limit = 160e6, "20MB/s"
	v, err := m.newVolume(ctx, "limited", "/data", testbed.WebV1)
	if err != nil {
		return err
	}
	pid, err := m.hosts[0].ShoalPID()
	if err = errors.Join(err, writeLarge(v.dir(m.hosts[0])+"/file", size)); err != nil {
		return err
	}
	moved := make(chan error, 1)
	go func() { moved <- v.move(ctx, m.hosts[1], "--limit", limit) }()
	var rates []float64
	last, err := sentBytes(pid)
	for at := time.Now(); err == nil && len(moved) == 0; {
		err = pause(ctx, time.Second)
		sent, readErr := sentBytes(pid)
		rates = append(rates, float64(sent-last)/1e6/time.Since(at).Seconds())
		last, at, err = sent, time.Now(), errors.Join(err, readErr)
	}
	if err = errors.Join(err, <-moved); err != nil {
		return err
	}
	fmt.Printf("\nMB on the link in each second of a move of %g MB with --limit %s\n%.1f\n", size/1e6, limit, rates)
	return v.remove(ctx)
}

// sentBytes returns the number of bytes, including all headers, that the host of the given process has sent
// to other hosts.
func sentBytes(pid int) (int, error) {
	counter := fmt.Sprintf("/proc/%d/root/sys/class/net/eth0/statistics/tx_bytes", pid)
	raw, err := os.ReadFile(counter)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(raw)))
}
