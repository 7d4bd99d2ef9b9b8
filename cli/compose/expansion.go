package compose

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"
)

// expansion counts the entries of services. A short file can ask for any number of them: with services that extend a
// large one, and with ranges of ports, each of which becomes an entry.
type expansion map[string]int // by service

var errTooManyEntries = fmt.Errorf("more than %d entries once services have what they extend, and each port of a range counts", maxNodes)

var portRange = regexp.MustCompile(`(\d{1,5})-(\d{1,5})`)

// add counts a service as it is written, with all aliases followed. text interpolates variables.
func (e expansion) add(name string, service *yaml.Node, text func(string) string) {
	n, err := measure{sizes: map[*yaml.Node]int{}}.size(service, 0)
	if err != nil {
		return // parse has reported it
	}
	e[name] += n + portsInRanges(service, text)
}

// portsInRanges returns how many entries the ranges of a service's ports add.
func portsInRanges(service *yaml.Node, text func(string) string) (n int) {
	for _, entry := range listed(child(service, "ports")) {
		if published := child(entry, "published"); published != nil {
			entry = published
		}
		for _, m := range portRange.FindAllStringSubmatch(text(entry.Value), -1) {
			first, _ := strconv.Atoi(m[1])
			last, _ := strconv.Atoi(m[2])
			n = min(n+max(0, last-first), maxNodes+1)
		}
	}
	return n
}

// check returns an error if the services have too many entries with those that they extend. bases has the names of
// these, by service.
func (e expansion) check(bases map[string][]string) error {
	known := map[string]int{}
	var count func(name string) int
	count = func(name string) int {
		if n, ok := known[name]; ok {
			return n
		}
		known[name] = 0 // of one that extends itself: loading reports it
		n := e[name]
		for _, base := range slices.Compact(slices.Sorted(slices.Values(bases[name]))) {
			n = min(n+count(base), maxNodes+1)
		}
		known[name] = n
		return n
	}
	total := 0
	for name := range e {
		if total += count(name); total > maxNodes {
			return errTooManyEntries
		}
	}
	return nil
}
