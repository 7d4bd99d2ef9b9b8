// Package seal encrypts the data that a manager writes to its disk.
//
// All data is always encrypted (sealed) with the manager's own data key. The data key is stored in a small
// file next to the data. It is stored unencrypted, unless autolock is on: then it is encrypted with the
// unlock key, which all managers share and which is not stored on any disk. Locking, unlocking and rotating
// the unlock key therefore only replace that one file atomically, and never rewrite the data.
package seal
