package command

import (
	"cmp"
	"fmt"
	"io"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// ResultFormatFlag returns --format for a command that calls WithResult.
func ResultFormatFlag() *flags.Flag {
	return flags.Text("format", "", `Print the result as "json" or with a Go template, and the progress to standard error`)
}

// WithResult calls run. With --format, the output of run goes to standard error, and standard output gets only the value of
// result, also after a failure.
func (c *CLI) WithResult(in Input, run func() error, result func(err error) any) error {
	if !in.Changed("format") {
		return run()
	}
	how := in.Text("format")
	// The template is only parsed here, so that a syntax error is reported before anything changes.
	if err := format.One(io.Discard, "{{if false}}"+how+"{{end}}", nil); err != nil {
		return fmt.Errorf("--format %q: %w", how, err)
	}
	out := c.Out
	c.Out = c.Err
	err := run()
	c.Out = out
	return cmp.Or(err, format.One(out, how, result(err)))
}
