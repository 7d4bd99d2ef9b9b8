package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// redeploy measures the processor time that the daemon needs to deploy a stack again that has not changed. The services
// share an image that is in no registry, and have no tasks. Each stack is alone in the cluster while it is measured, so a
// ratio of 10 is linear. The daemon's idle time during a deployment is included.
func redeploy(ctx context.Context, l *lab) error {
	var subjects []*subject
	for _, services := range []int{20, 200} {
		s, err := l.redeployStack(ctx, services)
		if err != nil {
			return err
		}
		subjects = append(subjects, s)
	}
	printTable(os.Stdout, fmt.Sprintf("Redeploying an unchanged stack (%d rounds)", l.rounds), []string{"daemon CPU ms"}, subjects)
	return nil
}

func (l *lab) redeployStack(ctx context.Context, services int) (_ *subject, err error) {
	var file strings.Builder
	file.WriteString("services:\n")
	for i := range services {
		fmt.Fprintf(&file, "  s%d: {image: %q, deploy: {replicas: 0}}\n", i, webService(0).TaskTemplate.ContainerSpec.Image)
	}
	name := fmt.Sprint("again", services)
	defer func() { err = errors.Join(err, l.shoal.Shoal("stack", "rm", name).Err()) }()
	s := &subject{name: fmt.Sprint(services, " services"), measure: func(ctx context.Context) ([]float64, error) {
		before, err := l.shoal.CPUTime(testbed.IsShoal)
		if err != nil {
			return nil, err
		}
		cmd := exec.CommandContext(ctx, l.shoalPath, "--host", "unix://"+l.shoal.Socket(), "stack", "deploy", "-q", "-c", "-", name)
		cmd.Stdin = strings.NewReader(file.String())
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%w: %s", err, out)
		}
		after, err := l.shoal.CPUTime(testbed.IsShoal)
		return []float64{milliseconds(after - before)}, err
	}}
	return s, takeTurns(ctx, l.rounds, []*subject{s}) // The warm-up round creates the stack.
}
