package main

import (
	"fmt"
	"runtime/debug"
)

// catchPanic runs operation and converts a panic, including a fault in mapped memory, into an
// error. Raft and bbolt panic on corrupt files.
func catchPanic(operation func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v", reason)
		}
	}()
	return operation()
}
