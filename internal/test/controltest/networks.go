package controltest

import (
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// Overlay returns a request to create an overlay network.
func Overlay(name string, changes ...func(*network.CreateRequest)) network.CreateRequest {
	r := network.CreateRequest{Name: name, CreateOptions: network.CreateOptions{Driver: "overlay"}}
	for _, c := range changes {
		c(&r)
	}
	return r
}

// InSubnet returns a change that sets the subnets of a network.
func InSubnet(configs ...network.IPAMConfig) func(*network.CreateRequest) {
	return func(r *network.CreateRequest) { r.IPAM = &network.IPAM{Config: configs} }
}

// CreateNetwork creates a network, and returns it.
func (w *World) CreateNetwork(req network.CreateRequest) *api.Network {
	w.T.Helper()
	id, err := networkapi.Create(w.T.Context(), w.Control, req)
	if err != nil {
		w.T.Fatal(err)
	}
	n, _ := w.View().Networks.Get(id)
	return n
}
