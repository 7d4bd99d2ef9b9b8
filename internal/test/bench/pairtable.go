package main

import (
	"fmt"
	"slices"
	"strings"
)

// usualNoise is the share by which medians must differ at least. The ranges of a few rounds are often apart by chance.
const usualNoise = 0.1

func (m *metric) format(x float64) string { return digits(x) + " " + m.unit }

// cell returns the median of one side, and its range if there are several rounds.
func (m *metric) cell(side int) string {
	xs := m.samples[side]
	if len(xs) == 1 {
		return m.format(xs[0])
	}
	return fmt.Sprintf("%s (%s to %s)", m.format(median(xs)), digits(slices.Min(xs)), digits(slices.Max(xs)))
}

// winner returns the side with the better median, and the factor between the medians. The difference is significant
// if it exceeds the noise, and each round of one side is better than each round of the other.
func (m *metric) winner() (side int, factor float64, significant bool) {
	low, high := ours, theirs
	if median(m.samples[low]) > median(m.samples[high]) {
		low, high = high, low
	}
	factor = median(m.samples[high]) / median(m.samples[low])
	significant = factor > 1+max(m.noise, usualNoise) && slices.Max(m.samples[low]) < slices.Min(m.samples[high])
	if m.higherIsBetter {
		return high, factor, significant
	}
	return low, factor, significant
}

// outcome says how this build compares with the other side.
func (m *metric) outcome() string {
	side, factor, significant := m.winner()
	switch {
	case !significant:
		return "within the noise"
	case side == ours:
		return fmt.Sprintf("%.1f times better", factor)
	}
	return fmt.Sprintf("**%.1f times worse**", factor)
}

// markdown returns the results as a table.
func (c *comparison) markdown() string {
	var out strings.Builder
	fmt.Fprintf(&out, "| | %s | %s | %[1]s is |\n|---|--:|--:|---|\n", c.names[ours], c.names[theirs])
	for _, m := range c.metrics() {
		fmt.Fprintf(&out, "| %s | %s | %s | %s |\n", m.name, m.cell(ours), m.cell(theirs), m.outcome())
	}
	return out.String()
}
