package rangejson

// run is a part of a list. It starts with the items of First. Each later item is the item len(First) places before it,
// with Step added to its port numbers.
type run[T any] struct {
	// First has several items if a range is published with several protocols, which alternate in a sorted list.
	First []T
	Count int
	Step  step `json:",omitzero"`
}

// maxFirst is the number of protocols.
const maxFirst = 3

// step says which port numbers count up in a run. In "8000-8100:80" only the published port does.
type step struct{ Target, Published uint16 }

// itemKind has the operations on the items of one type of list.
type itemKind[T any] struct {
	equal func(a, b T) bool
	next  func(item T, s step) T
}

// split returns runs that expand to the same list, in the same order.
func (k itemKind[T]) split(list []T) (runs []run[T]) {
	for len(list) > 0 {
		r := k.longestRun(list)
		runs = append(runs, r)
		list = list[r.Count:]
	}
	return runs
}

// longestRun returns the longest run at the start of a list.
func (k itemKind[T]) longestRun(list []T) run[T] {
	best := run[T]{First: list[:1], Count: 1}
	for first := 1; first <= maxFirst; first++ {
		for _, s := range []step{{Target: 1, Published: 1}, {Target: 1}, {Published: 1}} {
			count := first
			for count < len(list) && k.equal(list[count], k.next(list[count-first], s)) {
				count++
			}
			if count > first && count > best.Count {
				best = run[T]{First: list[:first], Count: count, Step: s}
			}
		}
	}
	return best
}

// expand appends the items of a run to a list.
func (k itemKind[T]) expand(list []T, r run[T]) []T {
	list = append(list, r.First...)
	for range r.Count - len(r.First) {
		list = append(list, k.next(list[len(list)-len(r.First)], r.Step))
	}
	return list
}
