package main

import (
	"context"
	"fmt"
	"os"
)

// createRounds is enough for a difference of a tenth to stand out from the noise of the engine's starts.
const createRounds = 10

// create compares how long a new service takes until it has a running task on each of four nodes. Unlike the comparison
// with Docker Swarm, it keeps both clusters for all rounds.
func create(ctx context.Context, l *lab) error {
	reference := &lab{manyName: l.manyName + "-swarm"}
	return withMany(ctx, reference, pairManagers, 1, func(swarm *many) error {
		return withMany(ctx, l, pairManagers, 1, func(own *many) error {
			subjects := []*subject{{name: "Docker Swarm", measure: swarm.createAndRemove}, {name: "shoal", measure: own.createAndRemove}}
			if err := takeTurns(ctx, createRounds, subjects); err != nil {
				return err
			}
			printTable(os.Stdout, fmt.Sprintf("Creating %d tasks (%d rounds)", firstTasks, createRounds), []string{"s"}, subjects)
			return nil
		})
	})
}

func (m *many) createAndRemove(ctx context.Context) ([]float64, error) {
	took, err := m.timeCreate(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.tidy(ctx, m.apis[m.hosts[0]]); err != nil {
		return nil, err
	}
	return took, awaitNoContainers(ctx, m.hosts)
}
