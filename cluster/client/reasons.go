package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The methods in this file call the Docker Engine API, and also request the reason for each status of a
// service, task or node.

// ServiceWithReason returns a service by its name or ID, and the reason for the status of its update.
func (c *Client) ServiceWithReason(ctx context.Context, ref string) (api.ServiceWithReason, error) {
	return withReasons[api.ServiceWithReason](ctx, c, "/services/"+url.PathEscape(ref), filters.NewArgs())
}

// ServicesWithReasons lists the services that match Docker's filters, each with the reason for the status of its update.
func (c *Client) ServicesWithReasons(ctx context.Context, f filters.Args) ([]api.ServiceWithReason, error) {
	return withReasons[[]api.ServiceWithReason](ctx, c, "/services", f)
}

// TasksWithReasons lists the tasks that match Docker's filters, each with the reason for its status.
func (c *Client) TasksWithReasons(ctx context.Context, f filters.Args) ([]api.TaskWithReason, error) {
	return withReasons[[]api.TaskWithReason](ctx, c, "/tasks", f)
}

// NodesWithReasons lists the nodes that match Docker's filters, each with the reason for its status.
func (c *Client) NodesWithReasons(ctx context.Context, f filters.Args) ([]api.NodeWithReason, error) {
	return withReasons[[]api.NodeWithReason](ctx, c, "/nodes", f)
}

func withReasons[Response any](ctx context.Context, c *Client, path string, f filters.Args) (Response, error) {
	query := url.Values{api.ReasonsParameter: {"true"}}
	if f.Len() > 0 {
		encoded, err := filters.ToJSON(f)
		if err != nil {
			var none Response
			return none, err
		}
		query.Set("filters", encoded)
	}
	return decode[Response](c.Do(ctx, http.MethodGet, path+"?"+query.Encode(), nil, nil))
}
