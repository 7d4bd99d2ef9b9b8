package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// The functions in this file change a service, and also return the ID of the rollout that the change has started. The
// ID is "" if the change has started no rollout. ServiceWithReason returns the phase and the result of the rollout.

// CreateService is like ServiceCreate of Docker's client, which drops the ID of the rollout. It ignores
// options.QueryRegistry. apiVersion is the version of the Docker Engine API for which the caller has written the spec.
// answered is as in UpdateService.
func (c *Client) CreateService(
	ctx context.Context, apiVersion string, spec swarm.ServiceSpec, options swarm.ServiceCreateOptions, answered ...string,
) (response swarm.ServiceCreateResponse, rollout string, err error) {
	return sendSpec[swarm.ServiceCreateResponse](ctx, c, "/v"+apiVersion+"/services/create", spec, options.EncodedRegistryAuth, answered...)
}

// UpdateService is like ServiceUpdate of Docker's client, which drops the ID of the rollout. It ignores
// options.QueryRegistry. apiVersion is the version of the Docker Engine API with which the caller has read the spec.
// answered has the IDs of the questions that the user has answered.
func (c *Client) UpdateService(
	ctx context.Context, apiVersion string, service swarm.Service, options swarm.ServiceUpdateOptions, answered ...string,
) (response swarm.ServiceUpdateResponse, rollout string, err error) {
	query := url.Values{"version": {service.Version.String()}}
	if options.RegistryAuthFrom != "" {
		query.Set("registryAuthFrom", options.RegistryAuthFrom)
	}
	if options.Rollback != "" {
		query.Set("rollback", options.Rollback)
	}
	target := "/v" + apiVersion + "/services/" + url.PathEscape(service.ID) + "/update?" + query.Encode()
	return sendSpec[swarm.ServiceUpdateResponse](ctx, c, target, service.Spec, options.EncodedRegistryAuth, answered...)
}

func sendSpec[Response any](
	ctx context.Context, c *Client, target string, spec swarm.ServiceSpec, auth string, answered ...string,
) (response Response, rollout string, err error) {
	body, err := json.Marshal(WithTaggedImage(spec))
	if err != nil {
		return response, "", fmt.Errorf("encode the spec of service %s: %w", spec.Name, err)
	}
	ids, _ := json.Marshal(append([]string{}, answered...)) // Strings can always be encoded.
	header := http.Header{"Content-Type": {"application/json"}, api.AnsweredHeader: {string(ids)}}
	if auth != "" {
		header.Set(registry.AuthHeader, auth)
	}
	return decodeWithRollout[Response](c.Do(ctx, http.MethodPost, target, header, bytes.NewReader(body)))
}

// WithTaggedImage spells the image of a spec as Docker's client does in every request, for example "app" as "app:latest".
// Another spelling would replace the service's tasks, now and again at the next update by Docker's client.
func WithTaggedImage(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.TaskTemplate.ContainerSpec == nil {
		return spec
	}
	container := *spec.TaskTemplate.ContainerSpec
	if named, err := reference.ParseNormalizedNamed(container.Image); err == nil {
		container.Image = reference.FamiliarString(reference.TagNameOnly(named))
	}
	spec.TaskTemplate.ContainerSpec = &container
	return spec
}

// CallForRollout is like Call, for an endpoint that changes one service, such as endpoint.RollBackService.
func CallForRollout[Params, Request, Response any](
	ctx context.Context, c *Client, e endpoint.Endpoint[Params, Request, Response], ref string, params Params, request Request,
) (response Response, rollout string, err error) {
	return decodeWithRollout[Response](send(ctx, c, e, ref, params, request))
}

func decodeWithRollout[Response any](response *http.Response, err error) (result Response, rollout string, _ error) {
	if result, err = decode[Response](response, err); err != nil {
		return result, "", err
	}
	return result, response.Header.Get(api.RolloutHeader), nil
}
