package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// memoryRest is how long the processes rest before their memory is read. They release memory after 5 to 10 idle seconds.
const memoryRest = 20 * time.Second

// memory adds up the proportional set size (PSS) of all shoal processes on a manager with one task and one HTTP route
// that has answered a request. The reference is a whole engine in swarm mode without tasks, so shoal's engine is also
// shown, and the sum of both.
//
// PSS divides shared pages among the processes that map them, so no other process may run the same binary. Its
// anonymous part is the memory that the kernel cannot reclaim without swap. The rest is mapped code, which grows while
// a process works.
func memory(ctx context.Context, l *lab) (err error) {
	w := &ways{}
	defer func() { err = errors.Join(err, w.close(context.WithoutCancel(ctx))) }()
	if _, err := l.route(ctx, w, "resting", taskPort, map[string]string{"shoal.http": routed, "shoal.http.tls": "off"}); err != nil {
		return err
	}
	if err := testbed.Poll(ctx, convergence, func() error {
		return l.client.Run(ctx, "curl", "-fsS", "-H", "Host: "+routed, "http://"+l.shoal.IP.String()).Err()
	}); err != nil {
		return err
	}
	if err := pause(ctx, memoryRest); err != nil {
		return err
	}
	own, ownErr := l.shoal.PIDs(testbed.IsShoal)
	engine, engineErr := l.shoal.EnginePID()
	peer, peerErr := l.peer.EnginePID()
	if err := errors.Join(ownErr, engineErr, peerErr); err != nil {
		return err
	}
	subjects := []*subject{
		memoryOf("engine in swarm mode", peer),
		memoryOf(fmt.Sprintf("shoal's %d processes", len(own)), own...),
		memoryOf("shoal's engine", engine),
		memoryOf("shoal and its engine", append([]int{engine}, own...)...),
	}
	if err := countTurns(ctx, 1, subjects); err != nil {
		return err
	}
	printTable(os.Stdout, "Memory of an idle manager with one HTTP route", []string{"PSS MB", "anonymous MB"}, subjects)
	return nil
}

func memoryOf(name string, pids ...int) *subject {
	return &subject{name: name, measure: func(context.Context) ([]float64, error) {
		var all, anonymous float64
		for _, pid := range pids {
			kB, err := fields(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
			if err != nil {
				return nil, err
			}
			all += float64(kB["Pss"]) / 1000
			anonymous += float64(kB["Pss_Anon"]) / 1000
		}
		return []float64{all, anonymous}, nil
	}}
}
