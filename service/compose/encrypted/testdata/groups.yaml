user: ENC[AES256_GCM,data:gdqyTg==,iv:hz2XzNjS3QCdwnEwpfC1d7FKBByymtkB1GpFTeuqL5A=,tag:3Q2SGkikP8zFlYeQlxmI0A==,type:str]
#ENC[AES256_GCM,data:YkR1mE8Vcm0w,iv:kcYNQ9iT1ehIpB8MrZrEsZtrIujoyPoa6VuVgIl+KZA=,tag:hqVjlhE1lv0/baMU2obsQg==,type:comment]
password: ENC[AES256_GCM,data:6C5RGbcFRw==,iv:sSh11xJC9Lj7RkKXOe3FnDkUY/XpFyrmRH61gQC6pWk=,tag:/A7rqu/N+ESyIKhunfLcOA==,type:str]
port: ENC[AES256_GCM,data:ew==,iv:x1Oa+vVEoR0DZKFbM2bP6u3q9/zKF2E4BarRXcRg/dk=,tag:GQdXx8gXRQyx9ca5YSyeig==,type:int]
sops:
    key_groups:
        - age:
            - enc: |
                -----BEGIN AGE ENCRYPTED FILE-----
                YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBsL2RaQmpDWWF1ZEtFUHRY
                bHh6U3BWNXpFRCtET3hhc1lYZDZveEVEaDJnCktlSVhEbWZ3U1U5MTYzUEl5Y1dq
                MytTSTl1WmpudWE3OGlGMDdTTEVDaEUKLS0tIDgyYU04dTQ4WXVBYWxsSjA1dnV0
                QXBwOGduby8wdVU5WHZUUzZxMjY5dmMKLfOcBIyNEDMjFerUHU4lwrQCC3B1bnCt
                uC4RS7j60TtZr4Yv7e1HWZS5p5LZ+Ulw1AOpu7oidLNb98AyIbDuyDw=
                -----END AGE ENCRYPTED FILE-----
              recipient: age1kszmn537amts5d7y2e685qssxh79lzrsuxc2zth5t6vmv8x8vd5q7eazgv
          hc_vault: []
        - age:
            - enc: |
                -----BEGIN AGE ENCRYPTED FILE-----
                YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBXVkhtMDI0MkFITUdxcEpO
                S1BldTNPRUhBdTVPK0d3SjhrYzhXQkdwZmowCk1vR3RRUmtSRy9GeFhEZnFrbGZ1
                bU0wdlAxTDNiL25xQmFOTnlRSGt6Q0UKLS0tIEpPNm16UWdKVGJjeWxEdEczWjVw
                Ykx3dkNQZkdYU0crRjFCSzJreGZCTTQKMzMUEnaeudFUratpnLuKpfhIDdNsHxH9
                RntcXS3JZtoi3B+aPm5tidXVYMTaD53kyKutS24TRUo7BMnvg6oOGAM=
                -----END AGE ENCRYPTED FILE-----
              recipient: age1x4knayapefgdpq5ljkwj3vcw392yjw42qahk90j6wazstl2qy9eqj02qeu
          hc_vault: []
    lastmodified: "2026-12-25T21:50:04Z"
    mac: ENC[AES256_GCM,data:IYtwewt5ns3jwo4ENRmkgdzr728VnSu5B35VsBx2EUy2kHwPLlaU0o3WN/NP3wImWrbYO6FyHa8Cc+ZS7lq9KtS9BdUV0czcjaN9PeN/GIV4MQjYypBCr5UZANkt3vR1noQq7xOVpsp3XEo2K/XbMQY4tkUjmSWXLqubHLDCiC8=,iv:wZY9CMktbdHbao5yFyiyelF0mFACoqmWzbR12/y5eoA=,tag:6ilL0lgD7P86QGcr2uoaXQ==,type:str]
    shamir_threshold: 2
    unencrypted_suffix: _unencrypted
    version: 3.13.3
