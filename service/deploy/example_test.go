package deploy_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// This example shows the plan for a Compose file, and then applies it.
func Example() {
	ctx := context.Background()
	project, err := compose.Load(ctx, compose.Input{Name: "shop", Dir: "/srv/shop", Files: []string{"/srv/shop/compose.yaml"}})
	if err != nil {
		log.Fatal(err)
	}
	stack, err := project.Stack("shop")
	if err != nil {
		log.Fatal(err)
	}

	deployer := deploy.Deployer{
		Cluster: client.NewUnix("/run/shoal.sock"),
		OnEvent: func(event deploy.Event) {
			if _, isProgress := event.(deploy.Progress); !isProgress && event.String() != "" {
				fmt.Println(event)
			}
		},
	}
	plan, err := deployer.Plan(ctx, stack, deploy.Options{Prune: true, Timeout: 5 * time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	for _, change := range plan.Changes {
		fmt.Println(change.Action, change.Kind, change.Name)
	}

	err = deployer.Apply(ctx, plan)
	if failed, ok := errors.AsType[*deploy.RolloutError](err); ok {
		for _, service := range failed.Services {
			fmt.Println(service.Name, service.Result, service.Reason)
		}
	} else if err != nil {
		log.Fatal(err)
	}
}
