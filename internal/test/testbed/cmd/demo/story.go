package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// settle is the timeout of each wait for an expected change.
	settle = 60 * time.Second
	// voters is the number of managers in the demo. Three managers tolerate the loss of one manager, but two
	// would not.
	voters = 3
)

// story runs the demo, with one method for each chapter.
type story struct {
	*stage
	bed *testbed.Bed
}

func (s *story) first() *testbed.Host { return s.bed.Host(0) }

func (s *story) machines(ctx context.Context) error {
	if err := s.chapter(ctx, "Create a cluster",
		fmt.Sprintf("This starts %s on this machine, each with its own network and Docker engine.", plural(len(s.bed.Hosts()))),
		`For real servers, "shoal node add" installs and joins them over SSH.`,
	); err != nil {
		return err
	}
	if err := s.bed.Up(ctx); err != nil {
		return err
	}
	if err := s.writeProject(); err != nil {
		return err
	}
	return s.bed.StartShoal(ctx)
}

func (s *story) cluster(ctx context.Context) error {
	if _, err := quietly(ctx, s.first(), "shoal", "swarm", "init", "--advertise-addr", s.first().IP.String()); err != nil {
		return err
	}
	for i, h := range s.bed.Hosts()[1:] {
		role := "worker"
		if n := len(s.bed.Hosts()); n >= voters && i+1 < voters {
			role = "manager"
		}
		if err := s.join(ctx, h, role); err != nil {
			return err
		}
	}
	if err := s.settled(ctx); err != nil {
		return err
	}
	return s.show(ctx, "shoal node ls")
}

func (s *story) join(ctx context.Context, h *testbed.Host, role string) error {
	token, err := quietly(ctx, s.first(), "shoal", "swarm", "join-token", "--quiet", role)
	if err != nil {
		return err
	}
	_, err = quietly(ctx, h, "shoal", "swarm", "join", "--token", token, net.JoinHostPort(s.first().IP.String(), "2377"))
	return err
}
