module interlock.invalid/prysm

go 1.27.0

require github.com/OffchainLabs/prysm/v7 v7.1.2
