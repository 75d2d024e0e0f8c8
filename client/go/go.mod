module regfast

go 1.27.0

require (
	github.com/tidwall/btree v1.8.2
	github.com/zeebo/xxh3 v1.2.1
	golang.org/x/sys v0.51.0
)
