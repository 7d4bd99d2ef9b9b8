package httpapi

import (
	"strings"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// flag parses a boolean query parameter as Docker does.
func (r *request) flag(name string) (bool, error) {
	q, err := r.query(name)
	if err != nil {
		return false, err
	}
	return endpoint.IsTrue(q), nil
}

// ownFlag parses a boolean query parameter that Docker does not have.
func (r *request) ownFlag(name string) (bool, error) {
	q, err := r.query(name)
	return parse.QueryFlag(q), err
}

// strictFlag parses a boolean query parameter and rejects values that are not booleans. Docker's API has both
// strict and lenient boolean parameters.
func (r *request) strictFlag(name string) (bool, error) {
	q, err := r.query(name)
	if err != nil || q == "" {
		return false, err
	}
	b, err := parse.BasicBool(q)
	if err != nil {
		return false, invalid("invalid value for %s: %s", name, q)
	}
	return b, nil
}

func (r *request) query(name string) (string, error) {
	if err := r.ParseForm(); err != nil && !strings.HasPrefix(err.Error(), "mime:") {
		return "", invalid("invalid query: %v", err)
	}
	return r.URL.Query().Get(name), nil
}

// objectVersion returns the object version that an update request is based on.
func (r *request) objectVersion(kind string) (uint64, error) {
	q, err := r.query("version")
	if err != nil {
		return 0, err
	}
	return feature.ParseVersion(kind, q)
}

// filters parses the filters query parameter in both formats that clients send: {"k":{"v":true}} and {"k":["v"]}.
func (r *request) filters() (filters.Args, error) {
	q, err := r.query("filters")
	if err != nil {
		return filters.Args{}, err
	}
	f, err := filters.FromJSON(q)
	if err != nil {
		return filters.Args{}, invalid("invalid filter: must be a JSON object of lists or sets")
	}
	return f, nil
}
