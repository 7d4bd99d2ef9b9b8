package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
)

// measurement runs one round of a subject, and returns one value per column of the benchmark's result table.
type measurement = func(ctx context.Context) ([]float64, error)

// subject is one of the variants that a benchmark compares.
type subject struct {
	name    string
	measure measurement
	samples [][]float64 // indexed by round, then by column
}

// takeTurns measures every subject once per round. An additional warm-up round runs first and is discarded,
// because it fills caches.
func takeTurns(ctx context.Context, rounds int, subjects []*subject) error {
	if err := countTurns(ctx, 1, subjects); err != nil {
		return err
	}
	for _, s := range subjects {
		s.samples = s.samples[:len(s.samples)-1]
	}
	return countTurns(ctx, rounds, subjects)
}

// countTurns is like takeTurns, but without a warm-up round.
func countTurns(ctx context.Context, rounds int, subjects []*subject) error {
	for range rounds {
		for _, s := range subjects {
			figures, err := s.measure(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			s.samples = append(s.samples, figures)
		}
	}
	return nil
}

// column returns the value of column i from every round.
func (s *subject) column(i int) (xs []float64) {
	for _, figures := range s.samples {
		xs = append(xs, figures[i])
	}
	return xs
}

// median returns the median, which is NaN if there are no values.
func median(xs []float64) float64 {
	if len(xs) == 0 {
		return math.NaN()
	}
	xs = slices.Sorted(slices.Values(xs))
	return (xs[(len(xs)-1)/2] + xs[len(xs)/2]) / 2
}

// ratio returns the median of the per-round ratios of two series. Ratios are taken within a round, because
// anything that slowed a round down affected both values.
func ratio(xs, to []float64) float64 {
	var rs []float64
	for i := range min(len(xs), len(to)) {
		rs = append(rs, xs[i]/to[i])
	}
	return median(rs)
}

// meanChange returns by how many percent xs exceeds another series, and the standard error. It is the geometric mean of the
// rounds' ratios, because noise alone would raise their arithmetic mean.
func meanChange(xs, to []float64) (percent, standardError float64) {
	n := float64(len(xs))
	var mean, squares float64
	for round := range xs {
		mean += math.Log(xs[round]/to[round]) / n
	}
	for round := range xs {
		deviation := math.Log(xs[round]/to[round]) - mean
		squares += deviation * deviation
	}
	factor := math.Exp(mean)
	return 100 * (factor - 1), 100 * factor * math.Sqrt(squares/(n-1)/n)
}

// printTable prints the median, minimum and maximum of each column, and the
// ratio to the first subject.
func printTable(w io.Writer, title string, columns []string, subjects []*subject) {
	fmt.Fprintf(w, "\n%s\n", title)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, c := range columns {
		fmt.Fprintf(t, "\t%s\t\tratio", c)
	}
	fmt.Fprintln(t, "\t")
	for _, s := range subjects {
		fmt.Fprint(t, s.name)
		for i := range columns {
			xs := s.column(i)
			fmt.Fprintf(t, "\t%s\t%s-%s\t%.2f", digits(median(xs)), digits(slices.Min(xs)), digits(slices.Max(xs)),
				ratio(xs, subjects[0].column(i)))
		}
		fmt.Fprintln(t, "\t")
	}
	_ = t.Flush()
}

// digits formats x with three significant digits, or as a whole number if it is 100 or more.
func digits(x float64) string {
	switch {
	case math.Abs(x) < 10:
		return fmt.Sprintf("%.2f", x)
	case math.Abs(x) < 100:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}
