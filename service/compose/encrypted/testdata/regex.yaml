user: shop
# sops:enc
password: ENC[AES256_GCM,data:iZbvzvlfdA==,iv:qnqShdOH1lhXjHVrxxz0+5qLMmDHrD9fB4bYfcjSVhw=,tag:AlISnx4o25UQMyeDh0ChRw==,type:str]
port: 1
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBPZ1BkL2hDbkQ3QUxCT28v
            bFVCcFpXbjU1amkvWnIvYlo5ZWkzeUhTY0E4Ck5XVVFScWJnT2krUVVWNGR3aEZY
            TGdZNDFCR3FBQmg0YmR5SVo0R2tTOXcKLS0tIDl3UExQRjI2aHBDTFNPVmJvT25z
            dU1HMkJwelNTQnZVWjNTTTRNTWhyNFkKsPS9Vgmdtd+VshSRTzYc/zeOBn8pg2hc
            QzJz8BJXoNA6HrmIUYamLwEX0o/Wf7LiEyHCck+dEFnKudhwWU92qg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1kszmn537amts5d7y2e685qssxh79lzrsuxc2zth5t6vmv8x8vd5q7eazgv
    encrypted_regex: password$
    lastmodified: "2026-12-25T21:50:04Z"
    mac: ENC[AES256_GCM,data:BYWGiR+2HSxTcbB46bkxGB7O7tCxtcrSBcXCBdB7S8c0luYebycHuDhvHJw6YUmQME3znrmRzjo2uchsVQdb8DQdKnnCinF8TxwoW0qL5+s+tdmoRMIT9/iszG24Iz0jO77dDt3All/LsMIUjad3GQchqhn23SDa0yxVBhc9iKY=,iv:Z6fseQXbl1fEqgLA7RWBHYotVbp8hzze970n0hOeFTs=,tag:dQFPrTbcaIFpf3zLcECVhw==,type:str]
    version: 3.13.3
