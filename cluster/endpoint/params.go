package endpoint

import (
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// EncodeParams converts the parameters of an endpoint to a query and headers. It leaves out fields with zero values.
func EncodeParams(params any) (url.Values, http.Header, error) {
	query, header := url.Values{}, http.Header{}
	for field, value := range reflect.ValueOf(params).Fields() {
		if value.IsZero() {
			continue
		}
		if name := field.Tag.Get("header"); name != "" {
			header.Set(name, value.String())
			continue
		}
		name := field.Tag.Get("query")
		switch v := value.Interface().(type) {
		case bool:
			query.Set(name, "true")
		case string:
			query.Set(name, v)
		case []string:
			query[name] = v
		case filters.Args:
			text, err := filters.ToJSON(v)
			if err != nil {
				return nil, nil, fmt.Errorf("encode the parameter %s: %w", name, err)
			}
			if text != "" {
				query.Set(name, text)
			}
		default:
			return nil, nil, fmt.Errorf("the parameter %s has the unsupported type %T", name, v)
		}
	}
	return query, header, nil
}

// DecodeParams reads the parameters of an endpoint from a request. It ignores unknown parameters.
func DecodeParams[Params any](r *http.Request) (Params, error) {
	var params Params
	fields := reflect.ValueOf(&params).Elem()
	if fields.NumField() == 0 {
		return params, nil
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return params, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("invalid query: %v", err))
	}
	for field, value := range fields.Fields() {
		if name := field.Tag.Get("header"); name != "" {
			value.SetString(r.Header.Get(name))
			continue
		}
		name := field.Tag.Get("query")
		switch into := value.Addr().Interface().(type) {
		case *bool:
			*into = parse.QueryFlag(query.Get(name))
		case *string:
			*into = query.Get(name)
		case *[]string:
			*into = query[name]
		case *filters.Args:
			if *into, err = filters.FromJSON(query.Get(name)); err != nil {
				return params, errdefs.ErrInvalidArgument.WithMessage("invalid filter: must be a JSON object of lists or sets")
			}
		default:
			return params, fmt.Errorf("the parameter %s has the unsupported type %s", name, field.Type)
		}
	}
	return params, nil
}

// IsTrue parses a boolean query parameter as Docker does: every value counts as true, except for a few values
// that mean false.
func IsTrue(value string) bool {
	switch strings.ToLower(strings.TrimSpace(value)) {
	case "", "0", "no", "false", "none":
		return false
	}
	return true
}
