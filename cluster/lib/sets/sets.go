// Package sets has set operations on slices. Their cost is linear, which matters for lists such as a service's ports.
package sets

import "slices"

// Of returns the items of the lists as a set.
func Of[T comparable](lists ...[]T) map[T]bool {
	set := map[T]bool{}
	for _, list := range lists {
		for _, item := range list {
			set[item] = true
		}
	}
	return set
}

// Unique returns the items of a list without repetitions, in their order.
func Unique[T comparable](list []T) (unique []T) {
	seen := map[T]bool{}
	for _, item := range list {
		if !seen[item] {
			seen[item] = true
			unique = append(unique, item)
		}
	}
	return unique
}

// Among returns the items of a list that one of the other lists has, too.
func Among[T comparable](list []T, others ...[]T) []T {
	has := Of(others...)
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !has[item] })
}

// Without returns the items of a list that none of the other lists has.
func Without[T comparable](list []T, others ...[]T) []T {
	has := Of(others...)
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return has[item] })
}
