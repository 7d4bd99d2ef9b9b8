#ENC[AES256_GCM,data:laxkfsM=,iv:tOONRNIMywpdmIS/xmJpgzGYVLMYx2JPLlrkjdF6uV8=,tag:UKP/8/z6oNQNBakNP72yPA==,type:comment]
db:
    #ENC[AES256_GCM,data:3O/eAOW0NCftzgsXvDFR,iv:bRduYyMaJdYijt+bSs4l+ZQzA2UAeddlMEevwzlmvAs=,tag:Wrfs6bcrK+Xm0WNkqG8ULg==,type:comment]
    user: ENC[AES256_GCM,data:NNMGVw==,iv:hhONv0w/dBRostQnTqPmxGOEprHgBT6tDt30lXSckIs=,tag:lArp5MGusZmtsdjU1iq7Sw==,type:str] #ENC[AES256_GCM,data:r/RDIqDRSQ==,iv:TJlmz1KTFJp0ouF3aty34bRsAcBlFkz4QXgugRQz7GA=,tag:/PD4MS3lvI/QXXtY2/r+3g==,type:comment]
    port: ENC[AES256_GCM,data:GuJuHg==,iv:VgUqGDyxOLkApCjdcL2f9qhG9/m5pDVM3R203wucwdE=,tag:TkCxXwqzRdoJyJg7L7lRqw==,type:int]
    ratio: ENC[AES256_GCM,data:Mm06,iv:mIvH9IlBsaOv0sWRZoVGx089G6Fk+u2E6QmsCj4TWhI=,tag:M7noFkjwL1MOWF0MBAkxhA==,type:float]
    "on": ENC[AES256_GCM,data:GjnhWA==,iv:6jAQOUYlHiTZIBXhzdUvpku/VNR6jzIh3o8bpYSTpuc=,tag:620jVZ8ua68l/k9U/eQ+cg==,type:bool]
    none: null
    empty: ""
    looks: ENC[AES256_GCM,data:pSKXWw==,iv:b4gtiscEzSDp3fzfAzMMjn76vkaXe/9tXTAWpfuIjvY=,tag:3hqx6fNnpj5naPm8ZXmMyw==,type:str]
    word: ENC[AES256_GCM,data:AnR/,iv:kx84vjbNWS0OmSIiiCUCPPQrZpnH9R4TOU0XNst9zDw=,tag:q0UHMdBD4bXn0u1bh/RiDA==,type:str]
    since: ENC[AES256_GCM,data:HabTsoUmD/P4h7Q6H2kq3g9tKhY=,iv:S6GxtnEecCdjpLgAw8JDe9moTvbt5+nCD9Za1XkFmz0=,tag:4Y4Fy374jeSpN/Bf8YWDVw==,type:time]
    note_unencrypted: visible #ENC[AES256_GCM,data:+9B9qA5y,iv:pfbL19zFb+r3zb0sCZYxMrLJY25f/SQB2u509/JPclw=,tag:i3Lg/h5bxIf2IkoSIf7bXQ==,type:comment]
    hosts:
        - ENC[AES256_GCM,data:gCyGdxam,iv:7b7YPSdDdfYfLoslykpRMKxwWZaqYFjKlDyQp+I5FP0=,tag:n3YYRD4ZWKS80asRbn8M2w==,type:comment]
        - ENC[AES256_GCM,data:SQ==,iv:jAZHml18AMHsh7FGHkLJ/LKjDdbekC/5MQmfgdJBZsw=,tag:wJMbsZs26v6PisY+QqYzrw==,type:str]
        - name: ENC[AES256_GCM,data:aQ==,iv:mc/PZvMDVPOYnj/W3gtA9NVFP1MDpJrkUR+c/PveNjo=,tag:oP6Ucg8QGu5wj0Qr0w/nJA==,type:str]
          tags:
            - ENC[AES256_GCM,data:Kg==,iv:y1w77zvGy0rm584op0SeVBjb+msGiFSsUThg3oo2np4=,tag:edz38nSQlpL3Ct1hudXmjw==,type:int]
            - []
          more: {}
        - ENC[AES256_GCM,data:kaW35kM=,iv:jHnM6eA648LoBzRQ1NNR27d+KxHlfr25EOzyfCjZfBY=,tag:E0yIZzWFYb/8sf4ohYJIhg==,type:comment]
pem: ENC[AES256_GCM,data:H5IoKuFLpjBLVEUMTyT4Aa1UGpY=,iv:z8f8BNkEE8FltejN9aJ6KvYizwr/zd7nAAz4dlj4fsI=,tag:UmuXAn3q47YBumR+V7RooA==,type:str]
long: ENC[AES256_GCM,data:bXktc/f3f6hPG+c8Wrbi7e4A8OKxltVApSgt45/Gm7uQosTwQDCzJ8Tq+bl/BbSph1hla8p8GoHyFsTya8+cOLt+hL7/h9+iT7gKZDiV8XH1wWYjyu88kBVgVADgK56FgHyCAfSoH92owTRhZPiJh6NVTjUHJ37A,iv:wlNj6qmUUqyI+crmAXrdbKmRtkSXnAE8jUUTPnIMVnE=,tag:KUql8nnXQqTxZxwBraZfRg==,type:str]
#ENC[AES256_GCM,data:ZkUZEWk=,iv:IDFCNkV9RZ7m2ldMt/SKmdZzl0SLrPJM0LwYItyvdzM=,tag:as9YwxqwLgG/lPS7mYBMnw==,type:comment]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA3QUh6K3RNZ0RxalRrQzk5
            eXNCRTl1Z21SN1JBV3BlbzBhWHN4d2VscmprCm01emJmajcvb01Uanc2RzdSb2pL
            UGRiUW1VcXBEcjN1NVQ1NHB1L2lxWDAKLS0tIC84RFpYRkdHU1gzRXhaYWw4TVhk
            T0tJaENEbktad0lsWGt5bUpKQmJzSWcKSkM/vq9sZsGcvMN1AxJBj1U7rNCByavz
            fbdZsnXzKESb5xAAWxWoDPx9V8FY+QUHBwE3paSDi0DO26dLgPXaIQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1kszmn537amts5d7y2e685qssxh79lzrsuxc2zth5t6vmv8x8vd5q7eazgv
    lastmodified: "2026-12-25T22:01:16Z"
    mac: ENC[AES256_GCM,data:mGwoEVqqpHrBfax4eZlRDgs2O1YXBN42YG5Ak6GNmj079+mq8j1QTu7gbsaTubZI58aR6txdVFxwv64TD7WZEAWRpqKxn00GDK86lUVft2kvD0sMGO9OwkeIRLNHYpMhviwyC5XYFdnep4tnB0ZXw52uK4Ca8YLOsf1hC3vDSaI=,iv:yEJhWVevRCtPksFZkk/1hmfXKYI93B0vtW88gYSkfqk=,tag:oucGnm4NgE+OiDu/HlJguw==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.3
---
second: ENC[AES256_GCM,data:YygsLaqnRgY=,iv:7WaNuNgK+6fBXSwlP7FNukE9hh+oYyNQlrQE4W+IH8Y=,tag:Hv9ENfUHF/nWvAkUHjLv9Q==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA3QUh6K3RNZ0RxalRrQzk5
            eXNCRTl1Z21SN1JBV3BlbzBhWHN4d2VscmprCm01emJmajcvb01Uanc2RzdSb2pL
            UGRiUW1VcXBEcjN1NVQ1NHB1L2lxWDAKLS0tIC84RFpYRkdHU1gzRXhaYWw4TVhk
            T0tJaENEbktad0lsWGt5bUpKQmJzSWcKSkM/vq9sZsGcvMN1AxJBj1U7rNCByavz
            fbdZsnXzKESb5xAAWxWoDPx9V8FY+QUHBwE3paSDi0DO26dLgPXaIQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1kszmn537amts5d7y2e685qssxh79lzrsuxc2zth5t6vmv8x8vd5q7eazgv
    lastmodified: "2026-12-25T22:01:16Z"
    mac: ENC[AES256_GCM,data:mGwoEVqqpHrBfax4eZlRDgs2O1YXBN42YG5Ak6GNmj079+mq8j1QTu7gbsaTubZI58aR6txdVFxwv64TD7WZEAWRpqKxn00GDK86lUVft2kvD0sMGO9OwkeIRLNHYpMhviwyC5XYFdnep4tnB0ZXw52uK4Ca8YLOsf1hC3vDSaI=,iv:yEJhWVevRCtPksFZkk/1hmfXKYI93B0vtW88gYSkfqk=,tag:oucGnm4NgE+OiDu/HlJguw==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.3
