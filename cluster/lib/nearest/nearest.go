// Package nearest suggests corrections for mistyped words.
package nearest

import "strings"

// farthest is the maximum edit distance of a suggestion. A candidate that needs more edits is considered a
// different word.
const farthest = 2

// distance returns the Levenshtein distance (Levenshtein, 1966) between a and b: the number of letters to
// insert, remove or replace to change a into b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// Word returns the candidate with the smallest edit distance to word, or "" if no candidate is close. In a
// tie, the first candidate wins. A candidate that starts with word always counts as close.
func Word(word string, candidates []string) string {
	best, least := "", farthest+1
	for _, c := range candidates {
		d := distance(word, c)
		if strings.HasPrefix(c, word) {
			d = min(d, 1)
		}
		if d < least {
			best, least = c, d
		}
	}
	return best
}
