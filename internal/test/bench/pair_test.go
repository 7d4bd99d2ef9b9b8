package main

import (
	"context"
	"encoding/xml"
	"slices"
	"testing"
)

func TestOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		metric metric
		want   string
	}{
		"shorter time":     {metric{samples: [2][]float64{{1, 2, 3}, {4, 6, 7}}}, "3.0 times better"},
		"longer time":      {metric{samples: [2][]float64{{4, 6, 7}, {1, 2, 3}}}, "**3.0 times worse**"},
		"lower rate":       {metric{higherIsBetter: true, samples: [2][]float64{{1}, {2}}}, "**2.0 times worse**"},
		"ranges overlap":   {metric{samples: [2][]float64{{2, 6, 7}, {1, 2, 3}}}, "within the noise"},
		"small difference": {metric{samples: [2][]float64{{105, 106}, {100, 101}}}, "within the noise"},
		"noisy metric":     {metric{noise: 0.5, samples: [2][]float64{{14}, {10}}}, "within the noise"},
	} {
		if got := c.metric.outcome(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestComparison(t *testing.T) {
	clusters := [2]*many{{}, {}}
	calls := 0.0
	c := &comparison{names: [2]string{"a", "b"}, trials: []trial{
		{metrics: inSeconds("<turn>"), run: func(*many, context.Context) ([]float64, error) {
			calls++
			return []float64{calls}, nil
		}},
		{metrics: inSeconds("side"), passive: true, run: func(m *many, _ context.Context) ([]float64, error) {
			return []float64{float64(1 + slices.Index(clusters[:], m))}, nil
		}},
	}}
	for round := range 2 {
		if err := c.runRound(t.Context(), round, clusters); err != nil {
			t.Fatal(err)
		}
	}
	const want = `| | a | b | a is |
|---|--:|--:|---|
| <turn> | 2.50 s (1.00 to 4.00) | 2.50 s (2.00 to 3.00) | within the noise |
| side | 1.00 s | 2.00 s | 2.0 times better |
`
	if got := c.markdown(); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	var picture struct {
		Bars []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal(c.svg(), &picture); err != nil {
		t.Fatal(err)
	}
	if last := picture.Bars[len(picture.Bars)-2:]; last[ours].Width != "180" || last[theirs].Width != "360" {
		t.Errorf("the bars for 1 s and 2 s have the widths %v", last)
	}
}
