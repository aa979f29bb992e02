package main

import (
	"regexp"
	"strings"
	"unsafe"
)

// joinTokens matches join tokens.
var joinTokens = regexp.MustCompile(`supd-join-v[0-9]+\S*`)

// hideTokens copies the arguments and then overwrites the tokens in the originals, which the kernel shows to all
// users as this process's command line.
func hideTokens(args []string) []string {
	out := make([]string, len(args))
	for i, arg := range args {
		out[i] = strings.Clone(arg)
		for _, at := range joinTokens.FindAllStringIndex(out[i], -1) {
			for j := range unsafe.Slice(unsafe.StringData(arg), len(arg))[at[0]:at[1]] {
				unsafe.Slice(unsafe.StringData(arg), len(arg))[at[0]+j] = 'x'
			}
		}
	}
	return out
}
