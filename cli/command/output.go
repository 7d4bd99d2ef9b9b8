package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"shoal/cli/format"
)

// Each does something for each name, and prints those that it worked for.
func (c *CLI) Each(names []string, do func(name string) error) error {
	var failed []error
	for _, name := range names {
		if err := do(name); err != nil {
			failed = append(failed, err)
			continue
		}
		fmt.Fprintln(c.Out, name)
	}
	return errors.Join(failed...)
}

// Remove removes the objects of these names below a path of the API.
func (c *CLI) Remove(ctx context.Context, path string, names []string) error {
	return c.Each(names, func(name string) error {
		return c.Ask(ctx, http.MethodDelete, path+url.PathEscape(name), nil, nil)
	})
}

// Lookup returns a function that finds objects of type T below a path of the API.
func Lookup[T any](ctx context.Context, c *CLI, path string) func(name string) (format.Object, error) {
	return LookupWith[T](ctx, c, path, "")
}

// LookupWith is like Lookup, with a query after the name.
func LookupWith[T any](ctx context.Context, c *CLI, path, query string) func(name string) (format.Object, error) {
	return func(name string) (format.Object, error) {
		var raw json.RawMessage
		if err := c.Ask(ctx, http.MethodGet, path+url.PathEscape(name)+query, nil, &raw); err != nil {
			return format.Object{}, err
		}
		var object T
		err := json.Unmarshal(raw, &object)
		return format.Object{Value: object, Raw: raw}, err
	}
}

// Inspect prints objects as the flags of InspectFlags say; pretty is for --pretty.
func (c *CLI) Inspect(in Input, lookup func(name string) (format.Object, error), pretty func(object any) error) error {
	if !in.Bool("pretty") {
		return format.Inspect(c.Out, in.Args, in.Text("format"), lookup)
	}
	if in.Changed("format") {
		return errors.New("--format is incompatible with human friendly format")
	}
	var failed []error
	for _, name := range in.Args {
		object, err := lookup(name)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		if err := pretty(object.Value); err != nil {
			return err
		}
	}
	return errors.Join(failed...)
}

// Warn prints the warnings of a request.
func (c *CLI) Warn(warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintln(c.Err, warning)
	}
}
