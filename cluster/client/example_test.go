package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func Example() {
	c := client.NewUnix("/run/shoal.sock")
	volumes, err := c.Volumes(context.Background(), endpoint.VolumeParams{})
	if err != nil {
		log.Fatal(err)
	}
	for _, v := range volumes {
		fmt.Println(v.Name, v.Node, v.State)
	}
}
