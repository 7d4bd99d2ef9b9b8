base:
    a: ENC[AES256_GCM,data:QQ==,iv:cPAdfiLyNxYJG//1czWpc+iiFoh26t4SRXFR6zbHxHo=,tag:GRwDn3HHxv+PTbTvAjgTfw==,type:int]
use:
    !!merge <<:
        a: ENC[AES256_GCM,data:SA==,iv:U1ZIuWdKbCw+H54MMr3MaDHZqUwuFhOC10FLllRojr4=,tag:WFZsy1Ppi/VaHOxdJkVi8g==,type:int]
    c:
        a: ENC[AES256_GCM,data:Xw==,iv:cp6eObQVELk2C13/4kca9Mge4mSVkvJYKBo9DgflbPo=,tag:PzEDaYJNF7xNfRadDtmrQw==,type:int]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBIVFg0SisxYk0weXJiVG9Y
            ZlByMi9aSlE3MU9aUy9wUWZMTlMra3RGTjAwCitxclNQRENhSWluZ3k1bEJQNWhG
            WDhRZUdINEt3UG9XdDFoaWM0dENGWFUKLS0tIGFTSnZoeW03WTMrSGFydXJEYjJa
            RGh4aHk4WVA2U29aMnEwNGNJblZER0EKmSTh4o6HjSg9UQK1vef5vY3Wj+RaGTzt
            r+W4bWug+NaIgv0gH3/lRt3zZjdDmqTHE7k3PXQhTgMZarr/Wv95ag==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1kszmn537amts5d7y2e685qssxh79lzrsuxc2zth5t6vmv8x8vd5q7eazgv
    lastmodified: "2026-12-25T22:14:20Z"
    mac: ENC[AES256_GCM,data:AMju3KZfEBFn4o1wsMxxM+g+INIImJDtVltdLlrjJ3DMcpd8wbG4t9252U7W0GBPKkc89YAKG48TNt9RgeuKRkqAoLjTc6OxaTXXjSuWFbCtsNkJswwvdkUUsZjuZTuVrxnhx1T6/8vXZnJBaOUr4W+oiB/xE9voAinufXeMNXE=,iv:B3aU38yyW0bBdJZMq1JQip8nEoISOUhuEjDh1yJ2D+M=,tag:ccG51CTt0jIaKW5KXBuXyA==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.3
