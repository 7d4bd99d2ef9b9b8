package compose

import (
	"fmt"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// expansion counts the entries that each service expands to. A short Compose file can expand to any number of
// entries, because many services can extend one large service, and because each port of a port range becomes
// an entry.
type expansion map[string]int // keyed by service name

var errTooManyEntries = fmt.Errorf("the stack has more than %d entries after extends and port ranges are expanded (each port "+
	"counts as one entry)", maxNodes)

var portRange = lazyregexp.New(`(\d{1,5})-(\d{1,5})`)

// add counts the entries of a service as it is written, with all YAML aliases expanded. The text function
// interpolates variables.
func (e expansion) add(name string, service *yaml.Node, text func(string) string) {
	n, err := measure{sizes: map[*yaml.Node]int{}}.size(service, 0)
	if err != nil {
		return // Ignore the error, because parseYAML has already reported it.
	}
	e[name] += n + portsInRanges(service, text)
}

// portsInRanges returns the number of additional entries that a service's port ranges expand to.
func portsInRanges(service *yaml.Node, text func(string) string) (n int) {
	for _, entry := range listEntries(child(service, "ports")) {
		if published := child(entry, "published"); published != nil {
			entry = published
		}
		for _, m := range portRange().FindAllStringSubmatch(text(entry.Value), -1) {
			first, _ := strconv.Atoi(m[1])
			last, _ := strconv.Atoi(m[2])
			n = min(n+max(0, last-first), maxNodes+1)
		}
	}
	return n
}

// check returns an error if the services have too many entries, including the entries that they inherit
// through extends. bases maps each service to the names of the services that it extends.
func (e expansion) check(bases map[string][]string) error {
	known := map[string]int{}
	var count func(name string) int
	count = func(name string) int {
		if n, ok := known[name]; ok {
			return n
		}
		known[name] = 0 // This stops the recursion if a service extends itself. The loader reports that error later.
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
