user: shop
#ENC[AES256_GCM,data:HLIWczMdkDCy,iv:JMVnPxl0Z0j2c+5FdyvaPhzUL/228SgiBioZLGvN66Q=,tag:jGsBOaI3oXlv5WBm3ltXDA==,type:comment]
password: ENC[AES256_GCM,data:7L10CbRMgQ==,iv:8ZMw7a4/EH61p3Fas0mF5bC4Ll0nuOdVZDJkbrr8l9c=,tag:QrerJGfjdcOKemQduu7Dfg==,type:str]
port: ENC[AES256_GCM,data:Qg==,iv:E7TDvKVrCM/ezGyt++tLJVewOxsOJoejMb4Wb9y3pK0=,tag:89nimJo0zN0JOYeMn1EYUg==,type:int]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IHE2Z3NhdyBqdnBs
            R05tQ0ZicGxjMVFuckRVVDVwNEs0T0xLZUJtM3I2VzExY3M0MlRjCk1JUEp4bm9j
            YzlHWmxjbkwrTk5VV1UxRmo2Rk42VXZSQ0d6NkJ6d3kvRG8KLS0tIExIMlZvU2I1
            aFM1KzZRN0Jqck5GVE5uM1VpUEhsMENLck9nZXZyNU5lZjQKc7HxcXqP5D8EqGCn
            nw50vbREyQueNPQ2dkHeseE7IeMg5OUor501PZPPCucYfUUYbHJcpbrKtik7XL1d
            KVGtHA==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKENy7/jUiAeTdadj0AluUaivVyDc2y6hNu1Qr/jDXxz
    lastmodified: "2026-12-25T21:50:04Z"
    mac: ENC[AES256_GCM,data:tLsqGaOJ/yi5jPTRSw93NdM0q8Kvbfc4+mU61z8c/10UBtdZSn2Uz7+6HVIARWwMDlN/sloFppwH6M9zj2zqwAyqFL1xvJuM9KHnNPqlZzGf4NTXG+qX38SnBMBKLN9Ur5QB1JpKsRhWrardrCVcCCT1bfbcSqyHZYmJeV9TXH4=,iv:vScv1fkIHK8okiXVB4IdwStrcEzmKs2XcFYAoD5kT+0=,tag:IHFXP51tYSbzliVi4Qqprw==,type:str]
    unencrypted_regex: ^user
    version: 3.13.3
