package format

import (
	"bytes"
	"io"
	"maps"
	"strings"
)

// Collector keeps a table that is written to it instead of printing it, so that several can be printed as one.
type Collector struct {
	text  bytes.Buffer // whatever else is written
	table *Table
	how   string
}

func (c *Collector) Write(p []byte) (int, error) { return c.text.Write(p) }

// Add adds what another has collected. A further field, which is the first column, says where its rows are from.
func (c *Collector) Add(other *Collector, field, value string) {
	c.text.Write(other.text.Bytes())
	t := other.table
	if t == nil {
		return
	}
	if c.table == nil {
		c.table, c.how = &Table{Headers: map[string]string{field: strings.ToUpper(field)}}, other.how
	}
	if columns := "{{." + field + "}}\t" + t.Default; len(columns) > len(c.table.Default) { // some have columns only if needed
		c.table.Default = columns
	}
	maps.Copy(c.table.Headers, t.Headers)
	for _, row := range t.Rows {
		row[field] = value
		c.table.Rows = append(c.table.Rows, row)
	}
}

// Flush prints the table in the format that it was written in.
func (c *Collector) Flush(w io.Writer) error {
	if c.table != nil {
		if err := c.table.Write(w, c.how); err != nil {
			return err
		}
	}
	_, err := c.text.WriteTo(w)
	return err
}
