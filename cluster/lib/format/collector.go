package format

import (
	"bytes"
	"io"
	"maps"
	"strings"
)

// Collector is a writer that stores a table instead of printing it, so that several tables can be merged and
// printed as one.
type Collector struct {
	text  bytes.Buffer // any output that is not a table
	table *Table
	how   string
}

func (c *Collector) Write(p []byte) (int, error) { return c.text.Write(p) }

// Add merges the output of another Collector into c. It adds a first column with the given field and value,
// which shows where the rows came from.
func (c *Collector) Add(other *Collector, field, value string) {
	c.text.Write(other.text.Bytes())
	t := other.table
	if t == nil {
		return
	}
	if c.table == nil {
		c.table, c.how = &Table{Headers: map[string]string{field: strings.ToUpper(field)}}, other.how
		c.table.Width, c.table.Optional, c.table.Wrapped = t.Width, t.Optional, t.Wrapped
	}
	// some tables have optional columns, so use the widest layout
	if columns := "{{." + field + "}}\t" + t.Default; len(columns) > len(c.table.Default) {
		c.table.Default = columns
	}
	maps.Copy(c.table.Headers, t.Headers)
	for _, row := range t.Rows {
		row[field] = value
		c.table.Rows = append(c.table.Rows, row)
	}
}

// Flush prints the collected table in the format that was originally requested, followed by any other collected text.
func (c *Collector) Flush(w io.Writer) error {
	if c.table != nil {
		if err := c.table.Write(w, c.how); err != nil {
			return err
		}
	}
	_, err := c.text.WriteTo(w)
	return err
}
