package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/sim"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// valueLabel is the label of a config that holds the value that clients write.
	valueLabel = "value"
	// requestTimeout outlasts an election, so that requests meet the old leader and the new one.
	requestTimeout = 4 * time.Second
)

// send performs a call on a config through the Docker API of a host.
func send(api *client.Client, call sim.Call) sim.Answer {
	spec := swarm.ConfigSpec{Annotations: swarm.Annotations{Name: call.Name, Labels: map[string]string{valueLabel: call.Value}}, Data: []byte("data")}
	var found swarm.Config
	var err error
	switch call.Kind {
	case sim.Get:
		err = request(api, http.MethodGet, "/configs/"+call.Name, nil, &found)
	case sim.Create:
		err = request(api, http.MethodPost, "/configs/create", spec, nil)
	default:
		err = request(api, http.MethodPost, fmt.Sprintf("/configs/%s/update?version=%d", call.Name, call.Seen), spec, nil)
	}
	return sim.Answer{Outcome: outcomeOf(err), Value: found.Spec.Labels[valueLabel], Version: found.Version.Index}
}

// outcomeOf says what an error tells a client. After most errors, a write may still take effect.
func outcomeOf(err error) sim.Outcome {
	switch {
	case err == nil:
		return sim.Done
	case errdefs.IsNotFound(err):
		return sim.Missing
	case strings.Contains(err.Error(), "already exists"):
		return sim.Exists
	case strings.Contains(err.Error(), "update out of sequence"):
		return sim.Conflict
	}
	return sim.Unknown
}

// request sends a body as JSON, and decodes the response into result. Both may be nil.
func request(api *client.Client, method, target string, body, result any) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	var encoded bytes.Buffer
	if body != nil {
		world.Must(json.NewEncoder(&encoded).Encode(body))
	}
	response, err := api.Do(ctx, method, target, http.Header{"Content-Type": {"application/json"}}, &encoded)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if result == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(result)
}
