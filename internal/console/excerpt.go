package console

import "strings"

// maxListRows is the maximum number of rows listed on a page. Users find the other rows by searching.
const maxListRows = 200

// excerpt is the part of a list that a page shows: the items that match the user's search, up to maxListRows.
type excerpt[T any] struct {
	Items  []T
	Search string
	All    int // All is the total number of items before the search filter is applied.
	More   int // More is the number of matching items that are not shown.
}

// search returns the items whose text contains every word in the URL's query parameter q.
func search[T any](v *visit, all []T, text func(T) string) excerpt[T] {
	e := excerpt[T]{Search: strings.TrimSpace(v.URL.Query().Get("q")), All: len(all)}
	words := strings.Fields(strings.ToLower(e.Search))
	for _, item := range all {
		if !hasAll(text(item), words) {
			continue
		}
		if len(e.Items) == maxListRows {
			e.More++
			continue
		}
		e.Items = append(e.Items, item)
	}
	return e
}

func hasAll(text string, words []string) bool {
	if len(words) == 0 {
		return true
	}
	text = strings.ToLower(text)
	for _, w := range words {
		if !strings.Contains(text, w) {
			return false
		}
	}
	return true
}

// searchForm is the search form of a page. The form is hidden for short lists.
type searchForm struct {
	Path, Hint, Search string
	Shown              bool
}

const fewRows = 12

func newSearchForm(path, hint, search string, all int) searchForm {
	return searchForm{path, hint, search, search != "" || all > fewRows}
}

// Finder returns the search form for the list on the page with the given path.
func (e excerpt[T]) Finder(path, hint string) searchForm {
	return newSearchForm(path, hint, e.Search, e.All)
}

// names is a list of names. A page shows the first few names and collapses the rest.
type names []string

const (
	fewNames      = 5
	maxNamesShown = 100
)

// First returns the names that are visible without expanding the list.
func (n names) First() names { return n[:min(len(n), fewNames)] }

// Rest returns the names in the collapsed part of the list, up to a total of maxNamesShown.
func (n names) Rest() names { return n[min(len(n), fewNames):min(len(n), maxNamesShown)] }

// More returns the number of names that are omitted even from the expanded list.
func (n names) More() int { return max(0, len(n)-maxNamesShown) }
