package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// Each calls do for each name, and prints the names for which the call succeeded.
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

// RemoveEach calls the remove function for each name, and prints the names of the objects that were removed.
func (c *CLI) RemoveEach(ctx context.Context, names []string, remove func(ctx context.Context, name string) error) error {
	return c.Each(names, func(name string) error { return remove(ctx, name) })
}

// Finder returns a lookup function that fetches an object by name from an endpoint of shoal's API. Inspect
// commands pass this function to CLI.Inspect.
func Finder[Params, T any](
	ctx context.Context, c *CLI, e endpoint.Endpoint[Params, endpoint.None, T], params Params,
) func(name string) (format.Object, error) {
	return func(name string) (format.Object, error) {
		return readObject[T](client.Open(ctx, c.Cluster(), e, name, params, nil))
	}
}

// DockerFinder returns a lookup function that fetches an object of type T by name from the given path of the
// Docker Engine API.
func DockerFinder[T any](ctx context.Context, c *CLI, path string) func(name string) (format.Object, error) {
	return func(name string) (format.Object, error) {
		return readObject[T](c.Cluster().Do(ctx, http.MethodGet, path+url.PathEscape(name), nil, nil))
	}
}

// readObject decodes a response. It also keeps the JSON, which may have fields that this version does not know.
func readObject[T any](response *http.Response, err error) (format.Object, error) {
	if err != nil {
		return format.Object{}, err
	}
	defer response.Body.Close()
	var raw json.RawMessage
	if err := json.NewDecoder(response.Body).Decode(&raw); err != nil {
		return format.Object{}, err
	}
	var object T
	err = json.Unmarshal(raw, &object)
	return format.Object{Value: object, Raw: raw}, err
}

// Inspect prints objects in the format that the flags from InspectFlags select. The pretty function prints an
// object for --pretty.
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

// PrintTable prints a list in the given format. Without a format, the table fits the terminal's width.
func (c *CLI) PrintTable(t format.Table, how string) error {
	t.Width = c.TableWidth
	return t.Write(c.Out, how)
}

// Confirm asks the question and reports whether the answer was yes. An empty answer means no.
func (c *CLI) Confirm(question string) (bool, error) {
	if err := c.PrintMarked(question + " [y/N] "); err != nil {
		return false, err
	}
	line, err := bounded.ReadLine("stdin", c.In)
	if err != nil {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	if !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(c.Out)
	}
	return strings.EqualFold(strings.TrimSpace(line), "y"), nil
}

// ListFlags are the flags of commands that list objects.
func ListFlags() flags.Set {
	return flags.Set{
		flags.Filters("Filter output based on conditions provided"),
		flags.Text("format", "", format.Usage),
		NoTruncFlag(),
		flags.Bool("quiet", "q", "Only display IDs"),
	}
}

// NoTruncFlag returns --no-trunc, which every command that calls PrintTable needs: a fitted table refers to it.
func NoTruncFlag() *flags.Flag { return flags.Bool("no-trunc", "", "Do not truncate output") }

// InspectFlags are the flags of commands that show single objects.
func InspectFlags() flags.Set {
	return flags.Set{
		flags.Text("format", "f", format.InspectUsage),
		flags.Bool("pretty", "", "Print the information in a human friendly format"),
	}
}

// ListFormat returns the --format flag, or else the format for --quiet.
func ListFormat(in Input, quiet string) string {
	if !in.Changed("format") && in.Bool("quiet") {
		return quiet
	}
	return in.Text("format")
}
