rootPageId: 1
base: https://www.acme.example/
