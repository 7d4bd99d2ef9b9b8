user: shop
# sops:enc
password: ENC[AES256_GCM,data:WzRh/aKw/g==,iv:Pl3GbYdHWAYiE3qgD6ZGJY6TIVU5QWFNFATKeWYnEP8=,tag:uHYbVKQ3pkKPB0Zit+tigw==,type:str]
port: 1
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSB6eXNEWHR5Q25ydWJualJz
            Y3NTZTRRT201SmIzYys3RFVpeUdaOHdBRm5BCjY5a3pTMnpiak9yOWl5OVBwZVpz
            c3pHSGNma2dsOEhQL0srWDhCRWFMZ0kKLS0tIHBwK1BTMldhOEc5Qmd3MXJURTV2
            M0p1UUoyWnBvQUNtaWVVVGdXcUYyNkkKXGOGqtjXO7BYovGRMFHBLq+mEBfUTjvj
            AGkzaaOHo3woB/CfP/cYiY94WhPJqqgDaQSQqVWL1H3kBR4aEKFqfQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1kszmn537amts5d7y2e685qssxh79lzrsuxc2zth5t6vmv8x8vd5q7eazgv
    encrypted_regex: password$
    lastmodified: "2026-12-25T21:50:04Z"
    mac: ENC[AES256_GCM,data:cz7xHdMAfQCA9cOdRYbCNuRgxC53TDtTuNUaN8gdWCvFsCkBnvfLNzqdTlY2Isk7kqQDcFGhtk8V5P5W3dEb7TfaaeU8XIamrqeSdFSA7rgQ946YyzsOd7D6I25t9oU7oIsesOYkbg++TCChroo1cPZdqFIlKJuKsbU7/6nTthU=,iv:ZCj/F8IsAwdi4QBS8m606w+m80B8If5TxkNcUK6Ke6M=,tag:DumxD8X4BPeTFcf++y0BdQ==,type:str]
    mac_only_encrypted: true
    version: 3.13.3
