"""The methods that clients and views have for each feature. They import the feature on first use."""
