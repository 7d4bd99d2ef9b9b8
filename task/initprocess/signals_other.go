//go:build !linux

package initprocess

const nativeSigwait = -1

func signalNumber(string) int { return 0 }
