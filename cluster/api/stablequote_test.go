package api

import "testing"

func TestStableQuote(t *testing.T) {
	for text, want := range map[string]string{
		"./a \"b\"\n\xff": `"./a \"b\"\n\xff"`,
		"./é😀":            `"./é😀"`,
		"./\U0001fae9":    `"./\U0001fae9"`, // This emoji is new in Unicode 16.
	} {
		if got := stableQuote(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
