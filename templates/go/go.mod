module contract

go 1.27
