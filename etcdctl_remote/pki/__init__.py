"""The certificate store on the operator's computer: CAs, certificates, keys and revocations."""
