user: shop
# sops:enc
password: ENC[AES256_GCM,data:49fmkVcuCQ==,iv:mnHKctH7OS9FYdue0piJqvRa0s750o3ysdo6wzSMuTk=,tag:86vut4XdMwVFLXgTQfoSUw==,type:str]
port: 1
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBzOFpVVVRGaHRJSy90TFVk
            eHNHU1NoWVd2UWxNeXFLU3pyUmI4UkpyYUJzCmk0SmM0UzFlS0xWU1ZyVUpDdE8w
            cVg2dXU1R09icXBIaUs2N0dJK2Z5YWMKLS0tIHhjMHRKNndxWWE1TmYwVWZLNWZE
            VUl1Y2VwemNvSlpTL1p5WGFnUlFIb3cKvfMqfBxCvbueY7Tp7g5T56qDahvSmQvp
            +0qmLncARnfjn5vUkFvw21ihdSNiz3PSdI1F+icgcJajDDVSDxVF4g==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1kszmn537amts5d7y2e685qssxh79lzrsuxc2zth5t6vmv8x8vd5q7eazgv
    encrypted_comment_regex: sops:enc
    lastmodified: "2026-12-25T21:50:04Z"
    mac: ENC[AES256_GCM,data:FbZLn0pfSXw9U42XNCsWNLIcZ23ynajWjN1z09FZKRq5GPiGKmE8VIL5oNUYTL9EQ/sawy+yDxdps6A5F8ywheMaqF5jS19S096zZ2JPKzdQIlCCe+FFyPKYPuvLsXgIfqOLRhlZFBLbpt4SE69zN46x7Cdvah1i0OaaQFk/hls=,iv:Oo5e8j7RdOneuLas3711Yhmvik/3GTa3GskqvaD8cQU=,tag:zyIMbjL1Z54Aq34zwDEOww==,type:str]
    version: 3.13.3
